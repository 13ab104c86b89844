package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/service"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

const help = `flotilla connect moves messages to databases, webhooks, Kafka, files and other brokers.
A message is acknowledged only after its target has stored it.

usage: flotilla connect COMMAND [flags]

  run [FILE...]               run connectors; reload on SIGHUP or when a file changes
  check [FILE...]             validate the files; --online also verifies sources, targets and dead letters
  test FILE...                print what the targets would receive for sample messages on standard input
  status                      show an instance's connectors; exit with 1 unless all are running
  skip NAME                   turn a running connector's oldest message into a dead letter if it is failing
  dead ls NAME [FILE...]      list a connector's oldest dead letters (messages that it could not process)
  dead replay NAME [FILE...]  process the dead letters again
  dead rm NAME [FILE...]      delete the dead letters; requires --yes
  version                     print the version

Without FILE, connectors are loaded from the connect.d directory next to connect.yaml.

flags:
  --config FILE, -c           connect.yaml (default ` + config.DefaultPath + `, or $FLOTILLA_CONNECT_CONFIG)
  --instance NAME             run: a unique name for this process (default: the host name)
  --admin-addr HOST:PORT      run, status, skip: the admin address (default ` + config.DefaultAdminAddr + `)
  --count N                   skip: the maximum number of messages to skip (default 1)
  --output FORMAT, -o         status, dead ls: text or json

  flotilla sub -t 'plant/#' -C 10 -o json > sample.jsonl
  flotilla connect test alarms.yaml < sample.jsonl
  flotilla connect run alarms.yaml

Exit codes: 0 success, 1 failure, 2 invalid usage or configuration, 3 refused, 4 not found, 6 unreachable,
8 not confirmed
`

// app has the streams and the flags of one call.
type app struct {
	in          io.Reader
	out, errOut escaper

	loader      config.Loader
	output      string
	count       int
	online, yes bool
}

type command struct {
	action      func(ctx context.Context, args []string) error
	least, most int // arguments
	flags       []string
}

func (a *app) commands() map[string]command {
	const many = math.MaxInt
	return map[string]command{
		"run":         {a.serve, 0, many, []string{"instance", "admin-addr"}},
		"check":       {a.check, 0, many, []string{"online"}},
		"test":        {a.dryRun, 1, many, nil},
		"status":      {a.status, 0, 0, []string{"admin-addr", "output", "o"}},
		"skip":        {a.skip, 1, 1, []string{"admin-addr", "count"}},
		"dead ls":     {a.deadList, 1, many, []string{"output", "o"}},
		"dead replay": {a.deadReplay, 1, many, nil},
		"dead rm":     {a.deadRemove, 1, many, []string{"yes"}},
		"version":     {a.version, 0, 0, nil},
	}
}

func (a *app) dispatch(ctx context.Context, args []string) error {
	wrong := func(format string, args ...any) error {
		return usage(fmt.Errorf(format+"; see flotilla connect --help", args...))
	}
	words, given, err := a.parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp), err == nil && (len(words) == 0 || words[0] == "help"):
		_, err := io.WriteString(a.out, help)
		return err
	case err != nil:
		return wrong("%w", err)
	case a.output != "text" && a.output != "json":
		return wrong("--output %s: use text or json", a.output)
	}
	name, words := words[0], words[1:]
	if name == "dead" {
		if len(words) == 0 {
			return wrong("dead needs ls, replay or rm")
		}
		name, words = name+" "+words[0], words[1:]
	}
	c, known := a.commands()[name]
	switch {
	case !known:
		return wrong("unknown command %q", name)
	case len(words) < c.least:
		return wrong("%s needs an argument", name)
	case len(words) > c.most && c.most == 1:
		return wrong("%s takes one argument", name)
	case len(words) > c.most:
		return wrong("%s takes no argument", name)
	}
	for _, f := range given {
		if f != "config" && f != "c" && !slices.Contains(c.flags, f) {
			return wrong("%s has no flag --%s", name, f)
		}
	}
	return c.action(ctx, words)
}

// parse takes flags at any place. It returns the other words, and the names of the flags that were given.
func (a *app) parse(args []string) (words, given []string, err error) {
	if slices.Equal(args, []string{"--version"}) {
		args = []string{"version"}
	}
	set := flag.NewFlagSet("", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	for _, name := range []string{"config", "c"} {
		set.StringVar(&a.loader.Path, name, os.Getenv("FLOTILLA_CONNECT_CONFIG"), "")
	}
	for _, name := range []string{"output", "o"} {
		set.StringVar(&a.output, name, "text", "")
	}
	set.StringVar(&a.loader.Instance, "instance", "", "")
	set.StringVar(&a.loader.AdminAddr, "admin-addr", "", "")
	set.IntVar(&a.count, "count", 1, "")
	set.BoolVar(&a.online, "online", false, "")
	set.BoolVar(&a.yes, "yes", false, "")
	for err = set.Parse(args); err == nil && set.NArg() > 0; err = set.Parse(set.Args()[1:]) {
		words = append(words, set.Arg(0))
	}
	set.Visit(func(f *flag.Flag) { given = append(given, f.Name) })
	return words, given, err
}

// loaded is a connector with its sink, which has not connected yet.
type loaded struct {
	*config.Connector
	sink sink.Sink
}

func (a *app) load(files []string) (all []loaded, err error) {
	a.loader.Files = files
	keys, err := a.loader.Load()
	if err != nil {
		return nil, usage(err)
	}
	if len(keys.Connectors) == 0 {
		return nil, usage(errors.New("the files define no connector"))
	}
	for _, c := range keys.Connectors {
		to, err := service.NewSink(c)
		if err != nil {
			return nil, usage(err)
		}
		all = append(all, loaded{c, to})
	}
	return all, nil
}

func (a *app) printJSON(v any) error {
	line, err := rule.JSON(v)
	if err == nil {
		_, err = fmt.Fprintf(a.out, "%s\n", line)
	}
	return err
}
