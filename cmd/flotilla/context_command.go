package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"

	"github.com/urfave/cli/v2"
	"go.yaml.in/yaml/v3"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
)

// contextFile is the content of contexts.yaml. A context has values by the names of the flags of context add.
type contextFile struct {
	Current  string                       `yaml:"current,omitempty"`
	Contexts map[string]map[string]string `yaml:"contexts"`
}

func contextFlag() cli.Flag {
	return &cli.StringFlag{Name: "context", EnvVars: []string{"FLOTILLA_CONTEXT"}, Usage: "`NAME`: saved context with the addresses and credentials"}
}

// contextFlags returns the flags that a context supplies together with the flag of an address.
func contextFlags(address string) []string {
	if address == "broker" {
		return []string{"broker", "cacert", "username", "password-file"}
	}
	return []string{"endpoint", "cacert", "token-file", "cert", "key"}
}

// applyContext gives the unset flags of a command the values of the context that it names, or else of the current one
// if that may be used. address is the flag that says where to connect. If it is set, no context applies, so that a
// context's credentials never go to another server.
func applyContext(c *cli.Context, address string, useCurrent bool) error {
	name := c.String("context")
	switch {
	case c.IsSet("context") && name == "":
		return usagef("--context is empty: pass the name of a context, or omit it")
	case c.IsSet(address) && name != "":
		return usagef("--context and --%s exclude each other, and so do their environment variables", address)
	case c.IsSet(address), name == "" && !useCurrent:
		return nil
	}
	f, err := loadContexts()
	if name == "" {
		name = f.Current
	}
	if err != nil || name == "" {
		return err
	}
	values, ok := f.Contexts[name]
	if !ok {
		return usagef("there is no context %q: flotilla context ls lists them", name)
	}
	if values[address] == "" {
		return usagef("context %s has no %s: pass --%s, or add the context again with it", name, address, address)
	}
	for _, flag := range contextFlags(address) {
		if values[flag] != "" && !c.IsSet(flag) {
			err = errors.Join(err, c.Set(flag, values[flag]))
		}
	}
	return err
}

func contextsPath() (string, error) {
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "flotilla", "contexts.yaml"), err
}

func loadContexts() (contextFile, error) {
	f := contextFile{Contexts: map[string]map[string]string{}}
	path, noHome := contextsPath()
	if noHome != nil {
		return f, nil //nolint:nilerr // a user without a home directory has no contexts
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) {
		return f, nil // HOME may be that of another user, or /dev/null
	}
	if err == nil {
		dec := yaml.NewDecoder(bytes.NewReader(text))
		dec.KnownFields(true)
		err = dec.Decode(&f)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return f, usagef("%s: %w", path, err)
	}
	return f, nil
}

// editContexts returns the action of a command that changes the file.
func (a *app) editContexts(done string, edit func(c *cli.Context, f *contextFile, name string) error) cli.ActionFunc {
	return action(1, 1, func(c *cli.Context) error {
		path, err := contextsPath()
		if err != nil {
			return err
		}
		f, err := loadContexts()
		if err != nil {
			return err
		}
		if err := edit(c, &f, c.Args().First()); err != nil {
			return err
		}
		text, err := yaml.Marshal(f)
		if err == nil {
			err = errors.Join(durable.MakeDir(filepath.Dir(path), 0o700), durable.Replace(path, text))
		}
		if err == nil {
			_, err = fmt.Fprintf(a.out, "context/%s %s\n", printable(c.Args().First()), done)
		}
		return err
	})
}

func (a *app) contextCommand() *cli.Command {
	file := func(name, usage string) cli.Flag { return &cli.StringFlag{Name: name, Usage: "`FILE`: " + usage} }
	return &cli.Command{
		Name: "context", Usage: "save the addresses and credentials of clusters", Category: categoryShell,
		Subcommands: []*cli.Command{
			{
				Name: "add", Usage: "save or replace a context; the first one becomes the current one", ArgsUsage: "NAME",
				Flags: []cli.Flag{
					&cli.StringSliceFlag{Name: "endpoint", Aliases: []string{"e"}, Usage: "`URL[,URL...]`: admin API addresses"},
					file("cacert", "CA certificates that verify the admin API and the broker (PEM)"),
					file("token-file", "file that contains the API key"),
					file("cert", "client certificate for the admin API (PEM)"), file("key", "private key of that certificate (PEM)"),
					&cli.StringSliceFlag{Name: "broker", Aliases: []string{"b"}, Usage: "`URL[,URL...]`: broker addresses for pub and sub"},
					&cli.StringFlag{Name: "username", Usage: "`NAME`: MQTT user name"},
					file("password-file", "file that contains the MQTT password"),
				},
				Description: "A context stores the paths of the files, and no secret. Commands use the current context unless\n" +
					"you pass --context, --endpoint or --broker.\n\n" +
					"  flotilla context add prod -e https://192.0.2.11:8080 --cacert server-ca.pem --token-file alice.key",
				Action: a.editContexts("saved", addContext),
			},
			{
				Name: "use", Usage: "make a context the current one; - selects none", ArgsUsage: "NAME",
				Action: a.editContexts("selected", func(_ *cli.Context, f *contextFile, name string) error {
					if f.Current = name; name == "-" {
						f.Current = ""
						return nil
					}
					return f.has(name)
				}),
			},
			{Name: "ls", Usage: "list the contexts", Action: action(0, 0, a.listContexts)},
			{
				Name: "rm", Usage: "remove a context", ArgsUsage: "NAME",
				Action: a.editContexts("removed", func(_ *cli.Context, f *contextFile, name string) error {
					if f.Current == name {
						f.Current = ""
					}
					defer delete(f.Contexts, name)
					return f.has(name)
				}),
			},
		},
	}
}

func (f *contextFile) has(name string) error {
	if _, ok := f.Contexts[name]; !ok {
		return failf(exitNotFound, "there is no context %q", name)
	}
	return nil
}

func addContext(c *cli.Context, f *contextFile, name string) error {
	if name == "" || name == "-" || !c.IsSet("endpoint") && !c.IsSet("broker") {
		return usagef("a context needs a name, and --endpoint or --broker")
	}
	values := map[string]string{}
	for _, flag := range c.FlagNames() {
		switch flag {
		case "endpoint", "broker":
			values[flag] = strings.Join(listed(c, flag), ",")
		case "username":
			values[flag] = c.String(flag)
		case "cacert", "token-file", "cert", "key", "password-file":
			path, err := filepath.Abs(c.String(flag))
			if _, missing := os.Stat(c.String(flag)); err != nil || missing != nil {
				return usagef("--%s: %w", flag, errors.Join(err, missing))
			}
			values[flag] = path
		}
	}
	if c.IsSet("endpoint") {
		if _, err := client.New(client.Options{Endpoints: listed(c, "endpoint"), Credentials: credentials(c)}); err != nil {
			return err
		}
	}
	if _, err := brokers(c); err != nil && c.IsSet("broker") {
		return err
	}
	if len(f.Contexts) == 0 {
		f.Current, f.Contexts = name, map[string]map[string]string{}
	}
	f.Contexts[name] = values
	return nil
}

func (a *app) listContexts(*cli.Context) error {
	f, err := loadContexts()
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(a.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "CONTEXT\tCURRENT\tENDPOINT\tBROKER")
	for _, name := range slices.Sorted(maps.Keys(f.Contexts)) {
		values := f.Contexts[name]
		fmt.Fprintf(w, "%s\t%t\t%s\t%s\n", printable(name), name == f.Current, dash(printable(values["endpoint"])), dash(printable(values["broker"])))
	}
	return w.Flush()
}
