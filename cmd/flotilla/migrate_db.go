package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/migrate/mosquittodb"
)

const migrateDBHelp = `FILE is the mosquitto.db of Mosquitto 1.6 to 2.1. Stop Mosquitto first, and import the file
before clients connect. The command checks the whole file against the cluster's limits
and its ACL before it changes anything.

It never replaces a session or a retained message, and imports each entry of a file only
once. You can therefore repeat it, for example after an interruption. Mosquitto does not
save shared subscriptions, so their members must subscribe again.

  flotilla migrate mosquitto-db /var/lib/mosquitto/mosquitto.db --dry-run
  flotilla migrate mosquitto-db mosquitto.db --tenant acme`

const (
	// dbNotesShown is how many items of each kind an import names without --verbose.
	dbNotesShown = 20
	// dbAttempts is how often an import sends a request, one second apart, which outlasts an election.
	dbAttempts = 10
)

func (a *app) migrateDBCommand() *cli.Command {
	return &cli.Command{
		Name: "mosquitto-db", Usage: "import Mosquitto's sessions, queues and retained messages", ArgsUsage: "FILE", Description: migrateDBHelp,
		Flags: append(commonFlags(),
			&cli.StringFlag{Name: "tenant", Usage: "`NAME`: tenant; the default is the API key's tenant, or else the tenant named default"},
			&cli.BoolFlag{Name: "dry-run", Usage: "check and count everything without importing it"},
			&cli.BoolFlag{Name: "skip-bad", Usage: "leave out what the cluster refuses, and import the rest"},
			&cli.BoolFlag{Name: "accept-less", Usage: "import sessions even if the ACL denies some of their subscriptions or messages"},
			&cli.StringSliceFlag{Name: "skip-prefix", Value: cli.NewStringSlice("local."), Usage: "`TEXT`: skip the sessions whose " +
				"client IDs begin with this, as those of Mosquitto's bridges do; may be repeated, and '' skips none"},
			&cli.BoolFlag{Name: "any-user", Usage: "ignore the stored user names; each session belongs to the first user who resumes it"},
			&cli.BoolFlag{Name: "allow-incomplete", Usage: "import a file that may have been cut between two records"},
			&cli.StringFlag{Name: "label", Usage: "`TEXT`: treat the file as a new one, which brings back what was deleted since its import"},
			&cli.BoolFlag{Name: "verbose", Usage: "name everything that is not imported, instead of 20 items of each kind"}),
		Action: a.call(1, 1, importMosquittoDB),
	}
}

// dbImport is a run of flotilla migrate mosquitto-db.
type dbImport struct {
	*admin
	file *mosquittodb.File
	// reached means that a node has answered, so that an unreachable one may come back.
	reached bool
}

func importMosquittoDB(ctx context.Context, ad *admin) error {
	path := ad.c.Args().First()
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return failf(exitUsage, "%s is not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return failf(exitUsage, "%w", err)
	}
	defer f.Close()
	im := dbImport{admin: ad}
	if err := im.open(ctx, f); err != nil {
		return err
	}
	sum, err := im.pass(ctx, true)
	if err != nil {
		return err
	}
	if rules, err := ad.api.Rules(ctx); err == nil && rules.Default == "deny" && len(rules.Rules) == 0 && sum.Sessions.Imported > 0 {
		warn(ad.app.errOut, "no ACL rule allows anything yet: a client that connects loses the subscriptions and queued messages that it is denied")
	}
	if refusal := im.refusal(&sum); refusal != nil || ad.c.Bool("dry-run") {
		return errors.Join(im.print(&sum), refusal)
	}
	if sum, err = im.pass(ctx, false); err != nil {
		warn(ad.app.errOut, "the import stopped after at least %d sessions and %d retained messages: repeat the command to continue",
			sum.Sessions.Imported, sum.Retained.Imported)
		return err
	}
	if sum.Refused() > 0 && !ad.c.Bool("skip-bad") {
		err = failf(exitFailed, "a limit has changed during the import, and %d items were refused", sum.Refused())
	}
	return errors.Join(im.print(&sum), err)
}

func (im *dbImport) open(ctx context.Context, f *os.File) error {
	info, err := f.Stat()
	if err == nil {
		im.file, err = mosquittodb.Open(ctx, f, info.Size())
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		return failf(exitUsage, "%s: %w; nothing was imported", f.Name(), err)
	case im.file.Gap != "" && !im.c.Bool("allow-incomplete"):
		return &codedError{
			code: exitUsage, hint: "compare its size with the original; if they are equal, pass --allow-incomplete",
			err: fmt.Errorf("%s: the file may be truncated: %s; nothing was imported", f.Name(), im.file.Gap),
		}
	case !im.file.AtShutdown:
		warn(im.app.errOut, "Mosquitto kept running after it saved this file, so the file lacks later changes")
	}
	return nil
}

// pass checks or imports the whole file. Only the last pass of a run prints notes.
func (im *dbImport) pass(ctx context.Context, check bool) (mosquittodb.Summary, error) {
	c, noted := im.c, map[mosquittodb.NoteKind]int{}
	progress := importProgress{ad: im.admin, what: "entries imported", total: im.file.Entries(), printed: time.Now()}
	if check {
		progress.what = "entries checked"
	}
	defer progress.erase()
	return im.file.Import(ctx, mosquittodb.Options{
		Label: c.String("label"), SkipPrefixes: c.StringSlice("skip-prefix"), DryRun: check, AnyUser: c.Bool("any-user"),
		Now: time.Now, Send: im.send, Progress: progress.show,
		Note: func(kind mosquittodb.NoteKind, text string) {
			stops := kind == mosquittodb.Refused && !c.Bool("skip-bad") || kind == mosquittodb.Denied && !c.Bool("accept-less")
			if check && !c.Bool("dry-run") && !stops {
				return
			}
			progress.erase()
			if noted[kind]++; noted[kind] <= dbNotesShown || c.Bool("verbose") {
				warn(im.app.errOut, "%s: %s", kind, printable(text))
			} else if noted[kind] == dbNotesShown+1 {
				warn(im.app.errOut, "%s: there are more, which --verbose names", kind)
			}
		},
	})
}

func (im *dbImport) send(ctx context.Context, in view.Import) (view.Imported, error) {
	for attempt := 1; ; attempt++ {
		out, err := im.api.ImportData(ctx, in)
		p, answered := errors.AsType[*view.Problem](err)
		temporary := answered && p.Status == http.StatusServiceUnavailable || im.reached && errors.Is(err, client.ErrUnreachable)
		if im.reached = true; !temporary || attempt == dbAttempts {
			return out, err
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return out, context.Cause(ctx)
		}
	}
}

// refusal says why a checked file must not be imported, or is nil.
func (im *dbImport) refusal(sum *mosquittodb.Summary) error {
	var reasons []string
	for _, q := range sum.Quotas {
		if q.Needed > q.Free {
			reasons = append(reasons, fmt.Sprintf("%s leaves %d, and the file needs %d: raise it", printable(q.Name), q.Free, q.Needed))
		}
	}
	if n := sum.Refused(); n > 0 && !im.c.Bool("skip-bad") {
		reasons = append(reasons, fmt.Sprintf("%d items cannot be imported: raise the limits, or leave the items out with --skip-bad", n))
	}
	if sum.DeniedSubscriptions+sum.DeniedMessages > 0 && !im.c.Bool("accept-less") {
		reasons = append(reasons, fmt.Sprintf("the ACL denies %d subscriptions and %d queued messages, which their clients would lose: "+
			"load the users and rules first, or pass --accept-less", sum.DeniedSubscriptions, sum.DeniedMessages))
	}
	if len(reasons) == 0 {
		return nil
	}
	return failf(exitGuard, "%s\nnothing was imported", strings.Join(reasons, "\n"))
}

func (im *dbImport) print(sum *mosquittodb.Summary) error {
	if n := sum.WithoutUser; n > 0 {
		warn(im.app.errOut, "%d sessions have no user name: each belongs to the first client that logs in with its client ID", n)
	}
	if n := sum.Unreferenced; n > 0 {
		warn(im.app.errOut, "%d messages are not imported, because Mosquitto has not saved the sessions for which they waited", n)
	}
	for _, setting := range slices.Sorted(maps.Keys(sum.Shortened)) {
		warn(im.app.errOut, "the setting %s makes %d entries expire earlier than in Mosquitto", printable(setting), sum.Shortened[setting])
	}
	if im.structured() || im.c.Bool("quiet") {
		raw, err := json.Marshal(sum)
		return im.changed(raw, err, "")
	}
	row := func(name string, c mosquittodb.Counts) []string {
		return append([]string{name}, strings.Fields(fmt.Sprint(c.Imported, c.Repeated, c.Kept, c.Expired, c.Skipped, c.Refused))...)
	}
	head := []string{"KIND", "IMPORTED", "DONE BEFORE", "SUPERSEDED", "EXPIRED", "SKIPPED", "REFUSED"}
	if sum.DryRun {
		head[1] = "TO IMPORT"
	}
	err := writeRows(im.app.out, [][]string{
		head, row("sessions", sum.Sessions), row("subscriptions", sum.Subscriptions), row("queued messages", sum.Queued), row("retained messages", sum.Retained),
	})
	if err != nil || !im.c.Bool("dry-run") {
		return err
	}
	return im.said("dry run: nothing was changed")
}
