package main

import "github.com/urfave/cli/v2"

func (a *app) migrateCommand() *cli.Command {
	return &cli.Command{
		Name: "migrate", Usage: "move from another MQTT broker", Category: categoryRun,
		Subcommands: []*cli.Command{
			a.migrateMosquitto(),
			a.migrateDBCommand(),
			a.migrateRetainedCommand(), a.migrateCompareCommand(),
		},
	}
}
