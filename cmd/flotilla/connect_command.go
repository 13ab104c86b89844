package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/sibling"
)

// connectCommand hands over to the second program, whose libraries stay out of this one.
func connectCommand() *cli.Command {
	const install = "install the flotilla-connect package, or run: go install " +
		"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect@main"
	return &cli.Command{
		Name: "connect", Usage: "run connectors to databases, webhooks, Kafka and other brokers",
		Category: categoryMQTT, ArgsUsage: "run|check|test|status|skip|dead", SkipFlagParsing: true,
		Description:  "This command runs the separate program flotilla-connect. If it is missing,\n" + install,
		BashComplete: func(c *cli.Context) { fmt.Fprintln(c.App.Writer, "run\ncheck\ntest\nstatus\ndead") },
		Action: func(c *cli.Context) error {
			err := sibling.Exec("flotilla-connect", c.Args().Slice())
			switch {
			case !errors.Is(err, sibling.ErrMissing):
				return err
			case slices.Contains([]string{"", "-h", "--help"}, c.Args().First()):
				cli.HelpPrinter(c.App.Writer, commandHelp, c.Command)
				return nil
			}
			return &codedError{code: exitNotFound, err: err, hint: install}
		},
	}
}
