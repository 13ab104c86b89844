package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/internal/bench/habit"
)

const benchHabitDescription = `The named habits run at the same time, each with its own client IDs and topics. Meanwhile, a
bystander on each broker address publishes to itself, and the report shows the longest wait.
Messages have 200 bytes, and QoS 1 unless stated otherwise. --scale multiplies these numbers:

%s
The command exits with 1 if a connection is dropped, if a QoS 1 or 2 message does not arrive, or if
the work does not finish. An unanswered ping counts as a drop. A refused client retries, except in
litter. Use a test broker: the habits overload it, and litter can fill its memory. All client IDs
and topics start with "bench" and a random name, and the command removes what it has stored.

  flotilla bench habit wake
  flotilla bench habit flush state wake --scale 3 -b mqtt://127.0.0.1:1883,mqtt://127.0.0.1:1884
  flotilla bench habit litter --scale 0.1 --keep -o json`

func (a *app) benchHabitCommand() *cli.Command {
	var list strings.Builder
	for _, h := range habit.All() {
		fmt.Fprintf(&list, "  %-15s %6d %s\n", h.Name, h.Count, h.Summary)
	}
	return &cli.Command{
		Name: "habit", Usage: "run everyday workloads of devices and check that the broker serves all clients", ArgsUsage: "NAME...",
		Description: fmt.Sprintf(benchHabitDescription, list.String()), Action: action(1, math.MaxInt, a.benchHabit),
		Flags: mqttFlags(
			&cli.StringFlag{Name: "scale", Value: "1", Usage: "`FACTOR`: multiply the size of each habit, for example by 0.1 or 3"},
			&cli.StringFlag{Name: "keep-alive", Value: "15s", Usage: "`TIME`: MQTT keep alive of all connections"},
			&cli.StringFlag{Name: "timeout", Value: "3m", Usage: "`TIME`: limit for the setup, and again for the measured work"},
			&cli.StringFlag{Name: "drain", Value: "15s", Usage: "`TIME`: stop and count the missing messages after this long without progress"},
			&cli.BoolFlag{Name: "keep", Usage: "leave the sessions and retained messages of the run on the broker"},
			idPrefixFlag(),
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "text", Usage: "`FORMAT`: output format: text or json"},
			&cli.BoolFlag{Name: "quiet", Usage: "do not print progress"},
		),
	}
}

func (a *app) benchHabit(c *cli.Context) error {
	cfg, err := habitConfig(c)
	if err != nil {
		return err
	}
	format := c.String("output")
	if format != "text" && format != "json" {
		return usagef("--output %s: use text or json", format)
	}
	progress := a.errOut
	if c.Bool("quiet") {
		progress = io.Discard
	}
	defer debug.SetGCPercent(debug.SetGCPercent(benchMemory))
	rep, err := habit.Run(c.Context, cfg, progress)
	if errors.Is(err, habit.ErrConfig) {
		return &codedError{code: exitUsage, err: err}
	}
	if err != nil {
		return err
	}
	if err := a.printBenchReport(format, rep); err != nil {
		return err
	}
	if c.Context.Err() != nil && rep.CleanupError == "" {
		return silent(exitInterrupted)
	}
	if problems := rep.Problems(); len(problems) > 0 {
		return failf(exitFailed, "%s", strings.Join(problems, "; "))
	}
	return nil
}

func habitConfig(c *cli.Context) (cfg habit.Config, err error) {
	cfg.Habits, cfg.Keep = c.Args().Slice(), c.Bool("keep")
	if cfg.Scale, err = strconv.ParseFloat(c.String("scale"), 64); err != nil {
		return cfg, usagef("--scale %s: use a number, for example 0.1 or 3", c.String("scale"))
	}
	if cfg.Client, err = mqttOptions(c); err != nil {
		return cfg, err
	}
	if cfg.URLs, err = brokers(c); err != nil {
		return cfg, err
	}
	if cfg.Name, err = idPrefixOf(c); err != nil {
		return cfg, err
	}
	for flag, at := range map[string]*time.Duration{"keep-alive": &cfg.Client.KeepAlive, "timeout": &cfg.Timeout, "drain": &cfg.Drain} {
		if *at, err = timeFlag(c, flag); err != nil {
			return cfg, err
		}
	}
	return cfg, nil
}
