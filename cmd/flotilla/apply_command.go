package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/internal/manifest"
)

const applyHelp = `The files have the format that flotilla export prints. The command validates all of them,
prints the differences with the affected clients and messages, and then makes the changes.
A change that can delete messages or subscriptions needs confirmation, or in a script
--yes. If a run stops, it lists the state of each change, and you can repeat it.

  flotilla apply -f cluster.yaml --dry-run
  flotilla apply -f cluster.d --prune --yes`

func manifestTenantFlag() cli.Flag {
	return &cli.StringFlag{Name: "tenant", Usage: "`NAME`: cover only this tenant's users, ACL, streams and queues; " +
		"the default is the API key's tenant, or else the whole cluster"}
}

func (a *app) exportCommand() *cli.Command {
	return &cli.Command{
		Name: "export", Usage: "print settings, tenants, users, ACLs, streams and queues as YAML", Category: categoryConfigure,
		Description: "flotilla apply reads the output. It has no messages or sessions, so it is not a backup.\n\n" +
			"  flotilla export > cluster.yaml",
		Flags: append(commonFlags(), manifestTenantFlag(),
			&cli.BoolFlag{Name: "secrets", Usage: "include password hashes and pre-shared keys"}),
		Action: a.call(0, 0, func(ctx context.Context, ad *admin) error {
			if ad.c.IsSet("output") && ad.format != "yaml" {
				return usagef("--output %s: an export is always YAML", ad.format)
			}
			text, err := manifest.Export(ctx, ad.api, ad.c.String("tenant"), ad.c.Bool("secrets"))
			if err != nil {
				return err
			}
			if ad.c.Bool("secrets") {
				return a.printSecret(strings.TrimSuffix(text, "\n"))
			}
			_, err = io.WriteString(a.out, text)
			return err
		}),
	}
}

func (a *app) applyCommand() *cli.Command {
	return &cli.Command{
		Name: "apply", Usage: "change the cluster to match YAML files", Category: categoryConfigure, Description: applyHelp,
		Flags: rolloutFlags(manifestTenantFlag(), yesFlag(),
			&cli.StringSliceFlag{Name: "file", Aliases: []string{"f"}, Usage: "`PATH`: a file, a directory with .yaml, .yml " +
				"and .json files, or - for stdin; may be repeated"},
			&cli.BoolFlag{Name: "dry-run", Usage: "show the changes and their effects without making them"},
			&cli.BoolFlag{Name: "prune", Usage: "remove the tenants, users, streams and queues that their section does not list"}),
		Action: a.call(0, 0, applyManifests),
	}
}

func applyManifests(ctx context.Context, ad *admin) error {
	ad.api = ad.api.Reviewing(nil) // the plan has the effects of all its requests
	plan, err := ad.planManifests(ctx)
	if invalid, ok := errors.AsType[*manifest.InvalidError](err); ok {
		for _, p := range invalid.Problems {
			fmt.Fprintln(ad.app.errOut, printable(p.Location+": "+p.Message))
		}
		return failf(exitUsage, "nothing was changed, because the input is invalid")
	} else if err != nil {
		return err
	}
	report, confirmed := plan.Report(), ad.c.Bool("yes")
	if ad.c.Bool("dry-run") {
		return ad.printDryRun(report)
	}
	guarded := ad.c.Bool("require-yes") && slices.ContainsFunc(report.Changes, func(c view.AppliedChange) bool { return len(c.Effects) > 0 })
	prompts := (report.Destructive || guarded) && !confirmed && terminal(ad.app.in)
	if prompts {
		printChanges(ad.app.errOut, report.Changes)
		if err := ad.insist("These changes can affect messages, subscriptions or access. Apply them?"); err != nil {
			return err
		}
	} else if !ad.structured() && !ad.c.Bool("quiet") {
		printChanges(ad.app.out, report.Changes)
	}
	if guarded && !confirmed && !prompts {
		return cmp.Or(ad.printApplyReport(report, ""), errUnconfirmed())
	}
	err = plan.Run(ctx, confirmed || prompts, ad.patience)
	report = plan.Report()
	if code := exitCode(err); code == exitUsage || code == exitGuard {
		err = &codedError{code: exitFailed, err: err} // those codes tell a script that nothing was changed
	}
	switch {
	case err == nil:
		return ad.printApplyReport(report, fmt.Sprintf("changes: %d applied", len(report.Changes)))
	case errors.Is(err, manifest.ErrUnconfirmed):
		err = &codedError{code: exitGuard, err: err, hint: "add --yes to confirm"}
	case !ad.structured():
		fmt.Fprintln(ad.app.errOut, "flotilla: the run has stopped; repeat it to make the changes that are not done")
		for _, c := range report.Changes {
			fmt.Fprintf(ad.app.errOut, "  %-8s %s\n", c.State, printable(c.Title()))
		}
	}
	return escapedError{cmp.Or(ad.printApplyReport(report, ""), err)}
}

// escapedError is an error whose text has names that others have chosen.
type escapedError struct{ cause error }

func (e escapedError) Error() string { return printable(e.cause.Error()) }
func (e escapedError) Unwrap() error { return e.cause }

func (ad *admin) planManifests(ctx context.Context) (*manifest.Plan, error) {
	var files []view.ManifestFile
	for _, path := range ad.c.StringSlice("file") {
		more, err := ad.app.readManifests(path)
		if err != nil {
			return nil, failf(exitUsage, "--file: %w", err)
		}
		files = append(files, more...)
	}
	if len(files) == 0 {
		return nil, usagef("nothing to apply: pass -f PATH")
	}
	m, err := manifest.Parse(ctx, files, manifestSecret)
	if err != nil {
		return nil, err
	}
	return manifest.NewPlan(ctx, ad.api, m,
		manifest.Options{Tenant: ad.c.String("tenant"), Prune: ad.c.Bool("prune"), DryRun: ad.c.Bool("dry-run")})
}

func (a *app) readManifests(path string) (files []view.ManifestFile, _ error) {
	if path == "-" {
		text, err := a.readAll(io.LimitReader(a.in, maxImportBytes+1))
		if len(text) > maxImportBytes {
			return nil, errors.New("stdin is larger than 1 GiB")
		}
		return []view.ManifestFile{{Name: "stdin", Content: string(text)}}, err
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		text, err := textfile.Bytes(path, maxImportBytes)
		return []view.ManifestFile{{Name: path, Content: string(text)}}, err
	}
	entries, err := os.ReadDir(path)
	for i := 0; i < len(entries) && err == nil; i++ {
		name := entries[i].Name()
		if name[0] != '.' && slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(name))) {
			var text []byte
			text, err = textfile.Bytes(filepath.Join(path, name), maxImportBytes)
			files = append(files, view.ManifestFile{Name: filepath.Join(path, name), Content: string(text)})
		}
	}
	if err == nil && len(files) == 0 {
		err = fmt.Errorf("%s has no .yaml, .yml or .json files", path)
	}
	return files, err
}

// manifestSecret reads a secret on the machine that runs the command. A path is relative to its manifest.
func manifestSecret(ref manifest.SecretRef) ([]byte, error) {
	if ref.Env {
		value, ok := os.LookupEnv(ref.Name)
		if !ok {
			return nil, fmt.Errorf("the environment variable %s is not set", ref.Name)
		}
		return []byte(value), nil
	}
	if !filepath.IsAbs(ref.Name) {
		ref.Name = filepath.Join(filepath.Dir(ref.Manifest), ref.Name)
	}
	return textfile.Bytes(ref.Name, 2*manifest.MaxSecretBytes)
}

func printChanges(w io.Writer, changes []view.AppliedChange) {
	for _, c := range changes {
		fmt.Fprintln(w, printable(c.Title()))
		for _, line := range c.Details {
			fmt.Fprintln(w, "   ", printable(line))
		}
		for _, line := range c.Effects {
			fmt.Fprintln(w, "  !", printable(line))
		}
	}
}

func (ad *admin) printDryRun(report view.ApplyReport) error {
	if !ad.structured() {
		printChanges(ad.app.out, report.Changes)
	}
	summary := fmt.Sprintf("changes: %d planned", len(report.Changes))
	if report.Destructive {
		summary += ", which can delete messages or subscriptions"
	}
	return ad.printApplyReport(report, summary+" (dry run: nothing was changed)")
}

// printApplyReport prints the warnings, and then the report for a program or the summary, if any, for people.
func (ad *admin) printApplyReport(report view.ApplyReport, summary string) error {
	for _, w := range report.Warnings {
		warn(ad.app.errOut, "%s", printable(w))
	}
	if summary == "" && !ad.structured() {
		return nil
	}
	raw, err := json.Marshal(report)
	return ad.changed(raw, err, summary)
}
