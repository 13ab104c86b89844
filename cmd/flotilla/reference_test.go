package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/internal/lib/reference"
)

const referenceIntro = `# Command reference

This page lists every 'flotilla' command. 'flotilla COMMAND --help' prints the same text. Flags can come before
or after the arguments, and '--' ends the flags. A 'TIME' is a number with a unit, as in '500ms', '10s'
or '30d'. For the commands of 'flotilla-connect', see [Connectors](../connect.md).

`

// flagSet is a set of flags that many commands share. The page lists it once.
type flagSet struct {
	title, intro string
	rows         []string
}

func sharedFlagSets() []flagSet {
	without := func(rows, others []string) []string {
		return slices.DeleteFunc(rows, func(r string) bool { return slices.Contains(others, r) })
	}
	common := flagRows(commonFlags())
	return []flagSet{
		{"Admin API flags", "Commands that call the admin API accept these flags.", common},
		{"List flags", "Commands that print a list accept these flags.", without(flagRows(listFlags()), common)},
		{"Node flags", "These flags configure a node. See the [configuration reference](configuration.md).", flagRows(startFlags())},
		{"MQTT client flags", "Commands that connect as an MQTT client accept these flags.", flagRows(mqttFlags())},
		{"Benchmark flags", "All benchmarks except `reconnect` and `habit` accept these flags.", benchmarkRows(without)},
	}
}

// benchmarkRows returns the flags that are the same in all benchmarks, including their defaults.
func benchmarkRows(without func(rows, others []string) []string) []string {
	all := find(newApp(nil, io.Discard, io.Discard).cli.Commands, "bench").Subcommands
	rows := without(flagRows(all[0].Flags), flagRows(mqttFlags()))
	for _, c := range all {
		if c.Name != "table" && c.Name != "reconnect" && c.Name != "habit" {
			own := flagRows(c.Flags)
			rows = slices.DeleteFunc(rows, func(r string) bool { return !slices.Contains(own, r) })
		}
	}
	return rows
}

// frequentFlags returns the single flags that many commands have. The page describes each once, and then only names it.
func frequentFlags() []cli.Flag {
	last := func(flags []cli.Flag) cli.Flag { return flags[len(flags)-1] }
	users := find(newApp(nil, io.Discard, io.Discard).cli.Commands, "user")
	tenant := last(find(users.Subcommands, "add").Flags)
	return []cli.Flag{tenant, yesFlag(), requireYesFlag(), staleFlag(), selectFlag(), last(rolloutFlags())}
}

func TestReferenceIsCurrent(t *testing.T) {
	commands, sets, frequent := newApp(nil, io.Discard, io.Discard).cli.Commands, sharedFlagSets(), frequentFlags()
	slices.SortStableFunc(commands, func(a, b *cli.Command) int { return strings.Compare(a.Category, b.Category) })
	var b strings.Builder
	b.WriteString(strings.ReplaceAll(referenceIntro, "'", "`") + exitCodesHelp + ".\n\n")
	b.WriteString(reference.Header("Task", "Command", "Purpose"))
	for i, c := range commands {
		task := c.Category[1:]
		if i > 0 && c.Category == commands[i-1].Category {
			task = ""
		}
		link := fmt.Sprintf("[`%s`](#flotilla-%s)", strings.Join(c.Names(), "`, `"), c.Name)
		b.WriteString(reference.Row(task, link, sentence(c.Usage)))
	}
	b.WriteString("\n## Shared flags\n\nEach command names those of the following flags that it accepts.\n\n")
	b.WriteString(flagTable(flagRows(frequent)))
	for _, s := range sets {
		fmt.Fprintf(&b, "\n### %s\n\n%s\n\n%s", s.title, s.intro, flagTable(s.rows))
	}
	for _, c := range commands {
		describeCommand(&b, "##", "flotilla "+c.Name, c, sets, frequent)
	}
	reference.Check(t, "commands.md", b.String())
}

func describeCommand(b *strings.Builder, heading, name string, c *cli.Command, sets []flagSet, frequent []cli.Flag) {
	fmt.Fprintf(b, "\n%s %s\n\n%s", heading, name, sentence(c.Usage))
	if len(c.Aliases) > 0 {
		fmt.Fprintf(b, " Also called `%s`.", strings.Join(c.Aliases, "` or `"))
	}
	b.WriteString("\n")
	if c.ArgsUsage != "" {
		fmt.Fprintf(b, "\nUsage: `%s %s`\n", name, c.ArgsUsage)
	}
	for paragraph := range strings.SplitSeq(c.Description, "\n\n") {
		if example, ok := strings.CutPrefix(paragraph, "  "); ok {
			fmt.Fprintf(b, "\n```text\n%s\n```\n", strings.ReplaceAll(example, "\n  ", "\n"))
		} else if paragraph != "" {
			fmt.Fprintf(b, "\n%s\n", reference.Text(paragraph))
		}
	}
	rows := flagRows(c.VisibleFlags())
	var links []string
	for _, s := range sets {
		if !slices.ContainsFunc(s.rows, func(r string) bool { return !slices.Contains(rows, r) }) {
			rows = slices.DeleteFunc(rows, func(r string) bool { return slices.Contains(s.rows, r) })
			links = append(links, fmt.Sprintf("[%s](#%s)", s.title, strings.ToLower(strings.ReplaceAll(s.title, " ", "-"))))
		}
	}
	for n, row := range flagRows(frequent) {
		if i := slices.Index(rows, row); i >= 0 {
			rows = slices.Delete(rows, i, i+1)
			links = append(links, fmt.Sprintf("[`--%s`](#shared-flags)", frequent[n].Names()[0]))
		}
	}
	if len(rows) > 0 {
		b.WriteString("\n" + flagTable(rows))
	}
	if len(links) > 0 {
		fmt.Fprintf(b, "\nShared flags: %s.\n", strings.Join(links, ", "))
	}
	for _, sub := range c.Subcommands {
		describeCommand(b, "###", name+" "+sub.Name, sub, sets, frequent)
	}
}

func flagRows(flags []cli.Flag) (rows []string) {
	for _, f := range flags {
		names, usage, _ := strings.Cut(f.String(), "\t")
		rows = append(rows, reference.Row(reference.Code(names), reference.Text(strings.ReplaceAll(usage, "\n\t", " "))))
	}
	return rows
}

func flagTable(rows []string) string {
	return reference.Header("Flag", "Description") + strings.Join(rows, "")
}

func sentence(usage string) string {
	return reference.Text(strings.ToUpper(usage[:1]) + usage[1:] + ".")
}
