package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/migrate/mosquittoconf"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/server"
)

const migrateMosquittoHelp = `CONF is the mosquitto.conf of Mosquitto 1.6, 2.0 or 2.1. The command reads it with its
include_dir, passwords and ACL, and reports what becomes of each directive. It writes a
node's configuration, the users and the ACL rules to --out, and prints the next steps. It
contacts no broker.

If the result would allow more or less than the original, the command writes nothing and
exits with 8. For errors in the input, it exits with 2.

  flotilla migrate mosquitto /etc/mosquitto/mosquitto.conf --dry-run
  flotilla migrate mosquitto /etc/mosquitto/mosquitto.conf --out /etc/flotilla/migrated`

func (a *app) migrateMosquitto() *cli.Command {
	return &cli.Command{
		Name: "mosquitto", Usage: "convert a mosquitto.conf with its users and ACL", ArgsUsage: "CONF",
		Description: migrateMosquittoHelp,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "out", Value: "migrated", Usage: "`DIR`: new or empty directory for the result"},
			&cli.BoolFlag{Name: "dry-run", Usage: "report and validate without writing the result"},
			&cli.StringFlag{Name: "mosquitto-version", Usage: "`VERSION`: 1.6, 2.0 or 2.1, whose defaults " +
				"differ; by default 2.0, unless a directive needs 2.1"},
			&cli.StringFlag{Name: "root", Usage: "`DIR`: look for every path in CONF below this directory, " +
				"such as a copy of a container's files"},
			&cli.StringSliceFlag{Name: "ignore", Usage: "`DIRECTIVE`: convert as if this directive were " +
				"absent, even if that allows more; may be repeated"},
			&cli.StringSliceFlag{Name: "omit-listener", Usage: "`PORT`: leave out the listeners on this port; may be repeated"},
			&cli.BoolFlag{Name: "accept-less", Usage: "write the result even if some clients lose access"},
		},
		Action: action(1, 1, a.convertMosquitto),
	}
}

func (a *app) convertMosquitto(c *cli.Context) error {
	opt := mosquittoconf.Options{Version: c.String("mosquitto-version"), Root: c.String("root"), Ignore: c.StringSlice("ignore")}
	for _, text := range c.StringSlice("omit-listener") {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return usagef("--omit-listener %q is not a port", text)
		}
		opt.OmitPorts = append(opt.OmitPorts, int(port))
	}
	out := c.String("out")
	if out == "" {
		return usagef("--out is empty: name a directory")
	}
	r, err := mosquittoconf.Convert(c.Args().First(), opt)
	if err != nil {
		return failf(exitUsage, "%w", err)
	}
	a.printConversion(r, opt.Version == "")
	if err := a.checkConversion(r, c.Bool("accept-less")); err != nil {
		return err
	}
	if c.Bool("dry-run") {
		_, err := fmt.Fprintln(a.out, "The result is valid (dry run: nothing was written).")
		return err
	}
	if err := writeConversion(r, out); err != nil {
		return err
	}
	return a.printMigrationSteps(r, out)
}

func (a *app) printConversion(r *mosquittoconf.Result, assumed bool) {
	for _, d := range r.Directives {
		line, notes := fmt.Sprintf("%s: %.200s: %s", d.Place(), d, d.Outcome), d.Notes
		if len(notes) == 1 {
			line, notes = line+" ("+notes[0]+")", nil
		}
		fmt.Fprintln(a.out, printable(line))
		for _, note := range notes {
			fmt.Fprintln(a.out, "    "+printable(note))
		}
	}
	fmt.Fprintf(a.out, "\nRead as Mosquitto %s: %d carried over, %d with no effect here, %d with no equivalent.\n", r.Version,
		r.Count(mosquittoconf.Carried), r.Count(mosquittoconf.NoEffect), r.Count(mosquittoconf.NoEquivalent))
	if assumed {
		fmt.Fprintln(a.out, "If you run another version, pass --mosquitto-version, because the defaults differ.")
	}
}

// checkConversion refuses a failed conversion, and checks any other as flotilla config check does.
func (a *app) checkConversion(r *mosquittoconf.Result, acceptLess bool) error {
	var problems []error
	for _, d := range r.Directives {
		if d.Outcome >= mosquittoconf.Wider || d.Outcome == mosquittoconf.Narrower && !acceptLess {
			problems = append(problems, errors.New(printable(fmt.Sprintf("%s: %.200s: %s", d.Place(), d.Name, d.Outcome))))
		}
	}
	if problems != nil {
		refusal := &codedError{
			code: exitGuard, err: errors.Join(append(problems, errors.New("nothing was written"))...),
			hint: "change these lines, leave out a listener with --omit-listener PORT, or accept the difference with --ignore DIRECTIVE",
		}
		if r.Count(mosquittoconf.Invalid) > 0 {
			refusal.code, refusal.hint = exitUsage, "the report gives the reasons; if files are in another place on this machine, pass --root"
		} else if r.Count(mosquittoconf.Wider) == 0 {
			refusal.hint = "the report says which clients lose access: change these lines, or pass --accept-less"
		}
		return refusal
	}
	dir, err := os.MkdirTemp("", "flotilla-migrate-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := writeConversion(r, dir); err != nil {
		return err
	}
	loaded, err := config.Load(config.Input{File: filepath.Join(dir, mosquittoconf.ConfigFile)})
	if err == nil {
		err = server.CheckFiles(&loaded)
	}
	if err != nil {
		text := strings.NewReplacer(dir+string(filepath.Separator), "", "\n", "; ").Replace(err.Error())
		return failf(exitUsage, "a node would refuse the result, so nothing was written: %s", printable(text))
	}
	for _, w := range loaded.Warnings {
		warn(a.errOut, "%s", printable(w))
	}
	return nil
}

// writeConversion writes all files or none.
func writeConversion(r *mosquittoconf.Result, dir string) error {
	if entries, _ := os.ReadDir(dir); len(entries) > 0 { // writing reports any error
		return usagef("%s is not empty, so nothing was written: choose another directory with --out", dir)
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	files, err := r.Files(dir)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, content := range files {
		mode := fs.FileMode(0o644)
		if name == mosquittoconf.UsersFile || name == mosquittoconf.KeyFile {
			mode = 0o600
		}
		if err := os.WriteFile(filepath.Join(dir, name), content, mode); err != nil {
			for name := range files {
				_ = os.Remove(filepath.Join(dir, name))
			}
			return err
		}
	}
	return nil
}

func (a *app) printMigrationSteps(r *mosquittoconf.Result, dir string) error {
	quoted := func(parts ...string) string {
		path := printable(filepath.Join(parts...))
		if regexp.MustCompile(`^[\w./-]+$`).MatchString(path) {
			return path
		}
		return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
	}
	steps := []string{"flotilla start --config " + quoted(dir, mosquittoconf.ConfigFile)}
	// The first key is created through the node's socket. >> keeps the key if the step is repeated.
	steps = append(steps, "FLOTILLA_DATA_DIR=flotilla-data flotilla apikey add root --role admin >> "+quoted(dir, mosquittoconf.KeyFile))
	if r.AdminAddr != "" {
		steps = append(steps, "export FLOTILLA_ENDPOINT=http://"+r.AdminAddr)
	}
	key := " --token-file " + quoted(dir, mosquittoconf.KeyFile)
	if r.ACLOnNodes {
		steps = append(steps, "flotilla acl apply --default deny --filters any"+key)
	} else if r.HasACL {
		steps = append(steps, "flotilla acl apply "+quoted(dir, mosquittoconf.ACLFile)+" --default deny --filters any"+key)
	}
	if users := "flotilla user import " + quoted(dir, mosquittoconf.UsersFile) + key; r.Users > 0 && r.BadUsers > 0 {
		steps = append(steps, users+" --skip-bad")
	} else if r.Users > 0 {
		steps = append(steps, users)
	}
	var data string
	if r.Database != "" {
		data = "Then stop Mosquitto, and import its sessions and retained messages:\n\n  flotilla migrate mosquitto-db " + quoted(r.Database) + key
	}
	data = cmp.Or(data, "Mosquitto has no mosquitto.db, so copy its retained messages while it runs: see flotilla migrate retained --help")
	_, err := fmt.Fprintf(a.out, "\nWrote %s. Keep clients away from the node until these steps are done (docs/mosquitto.md):\n\n  %s\n\n%s\n",
		quoted(dir), strings.Join(steps, "\n  "), data)
	return err
}
