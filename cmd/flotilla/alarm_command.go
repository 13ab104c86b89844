package main

import (
	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
)

func (a *app) alarmCommand() *cli.Command {
	ls := listCommand(a, "active alarms", client.PathAlarms, listFlags(selectFlag()), nil,
		func(al client.Alarm) string { return "alarm/" + al.Node + "/" + al.Name },
		[]column[client.Alarm]{
			{"NODE", false, func(al client.Alarm) string { return al.Node }},
			{"ALARM", false, func(al client.Alarm) string { return al.Name }},
			{"SINCE", false, func(al client.Alarm) string { return since(&al.Since) }},
			{"DETAIL", false, func(al client.Alarm) string { return al.Detail }},
		})
	return &cli.Command{Name: "alarm", Usage: "list active alarms on all nodes", Category: categoryMonitor, Subcommands: []*cli.Command{ls}}
}
