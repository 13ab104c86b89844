package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

// app is the command tree with the streams that its commands use.
type app struct {
	cli         *cli.App
	in          io.Reader
	out, errOut io.Writer
	// interrupted is closed when a signal stops the command.
	interrupted <-chan struct{}
	// inputAbandoned is set if that happened during a read, so that the missing input is not reported as an error.
	inputAbandoned bool
}

// Categories of the root help. The library sorts them by name, so each starts with a digit that the template
// removes.
const (
	categoryRun       = "1Set up and run nodes"
	categoryMQTT      = "2Publish and subscribe"
	categoryAccess    = "3Manage access"
	categoryQueue     = "4Queue and replay messages"
	categoryLook      = "5Inspect clients and messages"
	categoryMonitor   = "6Monitor and troubleshoot"
	categoryOperate   = "7Operate the cluster"
	categoryConfigure = "8Configure the cluster"
	categoryShell     = "9Set up the command line"
)

const rootDescription = `Flotilla is a clustered MQTT broker that acknowledges a message only after it is committed.

  flotilla start                          start one node on loopback (MQTT 1883, admin 8080)
  flotilla dev --nodes 3                  start a local test cluster
  flotilla status                         show the cluster's health, nodes and Raft groups
  flotilla sub -t 'a/#' -q 1              subscribe and print messages
  flotilla pub -t a/b -q 1 -m hello       publish and wait for the acknowledgement
  flotilla bench pubsub --duration 10s    measure throughput, latency and message loss

To create a secure cluster, run the first command on one server, and the second on the others.

  flotilla init                           create the cluster, and print a join token
  flotilla join TOKEN                     add this server to it`

func newApp(in io.Reader, out, errOut io.Writer) *app {
	installFlagHelp()
	a := &app{in: in, out: out, errOut: errOut}
	a.cli = &cli.App{
		Name: "flotilla", Usage: "MQTT broker cluster", Description: rootDescription,
		Reader: in, Writer: out, ErrWriter: errOut,
		CustomAppHelpTemplate: rootHelp, HideVersion: true, HideHelpCommand: true,
		EnableBashCompletion: true, DisableSliceFlagSeparator: true,
		ExitErrHandler: func(*cli.Context, error) {}, // run decides
		Flags:          []cli.Flag{&cli.BoolFlag{Name: "version", Usage: "print the version", Aliases: []string{"V"}}},
		Action: func(c *cli.Context) error {
			if c.Bool("version") {
				return a.printVersion(c)
			}
			if c.Args().First() == "help" { // what people try first
				return a.cli.RunContext(c.Context, slices.Concat([]string{"flotilla"}, c.Args().Tail(), []string{"--help"}))
			}
			if c.NArg() > 0 {
				return unknownCommand("flotilla", c.Args().Slice(), a.cli.Commands)
			}
			return cli.ShowAppHelp(c)
		},
		Commands: []*cli.Command{
			a.initCommand(), a.joinCommand(), a.startCommand(), a.devCommand(), a.configCommand(), a.migrateCommand(),
			a.pubCommand(), a.subCommand(), a.deviceCommand(), a.benchCommand(), connectCommand(),
			a.userCommand(), a.aclCommand(), a.tenantCommand(), a.banCommand(), a.apikeyCommand(), a.auditCommand(),
			a.shareCommand(), a.streamCommand(), a.backfillCommand(), a.delayedCommand(),
			a.clientCommand(), a.sessionCommand(), a.subscriptionCommand(), a.retainedCommand(),
			a.topCommand(), a.traceCommand(), a.historyCommand(), a.explainCommand(),
			a.statusCommand(), a.checkCommand(), a.alarmCommand(), a.eventsCommand(), a.logCommand(), a.debugCommand(), a.inspectCommand(),
			a.clusterCommand(), a.nodeCommand(), a.groupCommand(), a.operationCommand(), a.siteCommand(),
			a.settingsCommand(), a.listenerCommand(), a.snCommand(), a.exportCommand(), a.applyCommand(),
			a.loginCommand(), a.logoutCommand(), a.whoamiCommand(), a.contextCommand(), a.completionCommand(), a.versionCommand(),
		},
	}
	a.cli.OnUsageError = badFlags
	addGuardFlags(a.cli.Commands)
	addTenantFlags(a.cli.Commands)
	finish("flotilla", a.cli.Commands)
	a.completes("", a.cli.Commands)
	return a
}

// finish gives every command of the tree what the library does not inherit.
func finish(prefix string, commands []*cli.Command) {
	for _, c := range commands {
		name := prefix + " " + c.Name
		c.Aliases = append(c.Aliases, synonymsOf(c, commands)...)
		c.OnUsageError = badFlags
		c.HideHelpCommand = true
		c.CustomHelpTemplate = commandHelp
		if len(c.Subcommands) == 0 {
			continue
		}
		c.CustomHelpTemplate = groupHelp
		below := c.Subcommands
		c.Action = func(ctx *cli.Context) error {
			if ctx.NArg() > 0 {
				return unknownCommand(name, ctx.Args().Slice(), below)
			}
			return cli.ShowSubcommandHelp(ctx)
		}
		finish(name, below)
	}
}

func badFlags(c *cli.Context, err error, _ bool) error {
	text, hint := err.Error(), ""
	if name, ok := strings.CutPrefix(text, "flag provided but not defined: -"); ok {
		name = strings.TrimPrefix(name, "-")
		text, hint = "unknown flag --"+name, habitHint(c.Command.HelpName, name)
		if len(name) == 1 {
			text = "unknown flag -" + name
		}
	}
	if i := strings.Index(text, " for flag -"); i >= 0 && !strings.HasPrefix(text[i:], " for flag --") {
		text = text[:i] + " for flag --" + text[i+len(" for flag -"):]
	}
	return &codedError{code: exitUsage, err: fmt.Errorf("%s", text), hint: hint, usage: c.Command.HelpName}
}

// action wraps what a leaf does: it checks the number of arguments.
func action(least, most int, fn func(*cli.Context) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		var err error
		switch n := c.NArg(); {
		case n < least:
			err = fmt.Errorf("%s needs %s", c.Command.HelpName, c.Command.ArgsUsage)
		case n > most:
			err = fmt.Errorf("%s: unexpected argument %q", c.Command.HelpName, c.Args().Get(most))
		default:
			return fn(c)
		}
		parent := c.Lineage()[1].Command
		return &codedError{code: exitUsage, err: err, usage: c.Command.HelpName, hint: choiceHint(parent.HelpName, c.Command.Name, parent.Subcommands)}
	}
}

// terminal says whether a stream is one.
func terminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
