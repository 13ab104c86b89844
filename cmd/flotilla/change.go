package main

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"
)

// yesFlag belongs to commands that have effects or prompt for confirmation.
func yesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "confirm the change, without a prompt or a list of its effects"}
}

// changed prints the result of a change: the body for programs, a line for people.
func (ad *admin) changed(raw []byte, err error, line string, details ...string) error {
	if err != nil {
		return err
	}
	if (ad.format == "json" || ad.format == "yaml") && len(raw) > 0 {
		return ad.printRaw(raw)
	}
	return ad.said(line, details...)
}

// changeFlags are on every command that changes the cluster.
func changeFlags(extra ...cli.Flag) []cli.Flag {
	flags := append(commonFlags(),
		&cli.BoolFlag{Name: "dry-run", Usage: "validate the request and show what would happen, without " +
			"changing anything"},
		yesFlag(),
		&cli.BoolFlag{Name: "wait", Usage: "wait for the operation to finish and show its progress"},
		&cli.StringFlag{Name: "wait-timeout", Value: "30m", Usage: "`TIME`: how long to wait; the " +
			"operation continues after a timeout"},
	)
	return append(flags, extra...)
}

// said prints the result of a change, and each detail on a line of its own.
func (ad *admin) said(line string, details ...string) error {
	if ad.format == "json" || ad.format == "yaml" || ad.c.Bool("quiet") {
		return nil
	}
	lines := []string{printable(line)}
	for _, detail := range details {
		lines = append(lines, printable(detail))
	}
	_, err := fmt.Fprintln(ad.app.out, strings.Join(lines, "\n  "))
	return err
}

// confirm prompts on a terminal. In a script, review decides by the effects of the change.
func (ad *admin) confirm(question string) error {
	if !terminal(ad.app.in) {
		return nil
	}
	return ad.insist(question)
}

// insist prompts on a terminal and requires --yes without one, whatever the effects are. It is for changes that cannot be
// undone or that select many objects, so that a script with an empty variable or too wide a filter stops here.
func (ad *admin) insist(question string) error {
	if ad.c.Bool("yes") {
		return nil
	}
	if !terminal(ad.app.in) {
		return errUnconfirmed()
	}
	fmt.Fprintf(ad.app.errOut, "%s [y/N] ", printable(question))
	line, _ := ad.app.readLine(ad.app.in) // no answer is a no
	if s := strings.ToLower(strings.TrimSpace(line)); s != "y" && s != "yes" {
		return failf(exitFailed, "nothing was changed")
	}
	return nil
}
