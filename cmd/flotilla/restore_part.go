package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/backup/partial"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// partFlags have no environment variables, and no context sets them: either would turn a script's full restore into a
// partial one.
func partFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "tenant", Usage: "`NAME`: restore only this tenant, or name the tenant of the stream, queue or retained messages"},
		&cli.StringFlag{Name: "stream", Usage: "`NAME`: restore only this stream"},
		&cli.StringFlag{Name: "queue", Usage: "`NAME[/FILTER]`: restore only this queue or consumer group, with its dead letters"},
		&cli.StringFlag{Name: "retained", Usage: "`FILTER`: restore only the retained messages that match"},
		&cli.StringFlag{Name: "as", Usage: "`NAME`: another name for the tenant, stream or queue, or a prefix for the retained topics"},
		&cli.BoolFlag{Name: "skip-bad", Usage: "leave out what the cluster refuses, and restore the rest of the part"},
		&cli.StringFlag{Name: "label", Usage: "`TEXT`: also restore the sessions and retained messages that an earlier run has handled"},
		&cli.BoolFlag{Name: "verbose", Usage: "name everything of the part that is not restored, instead of 20 items of each outcome"},
	}
}

// partOf returns what the flags select. ok is false for a full restore.
func partOf(c *cli.Context) (part partial.Part, ok bool, _ error) {
	for _, flag := range []string{"stream", "queue", "retained", "as"} {
		switch {
		case !c.IsSet(flag):
		case c.String(flag) == "": // as from an unset variable, which must not widen the restore
			return part, false, usagef("--%s is empty: pass a value, or omit it", flag)
		case flag == "as":
		case ok:
			return part, false, usagef("pass only one of --stream, --queue and --retained")
		default:
			ok = true
		}
	}
	if !ok && !c.IsSet("tenant") {
		for _, flag := range []string{"as", "skip-bad", "label", "verbose"} {
			if c.IsSet(flag) {
				return part, false, usagef("--%s needs --tenant, --stream, --queue or --retained", flag)
			}
		}
		return part, false, nil
	}
	part = partial.Part{
		Tenant: cmp.Or(c.String("tenant"), command.DefaultTenant), Stream: c.String("stream"), Queue: c.String("queue"),
		Retained: c.String("retained"), As: c.String("as"), Label: c.String("label"),
	}
	if err := part.Validate(); err != nil {
		return part, false, usagef("%w", err)
	}
	return part, true, nil
}

// restorePart reads the whole backup and checks the whole part before it changes anything.
func (ad *admin) restorePart(ctx context.Context, source *backupSource, part partial.Part) error {
	if source.stdin && !ad.c.Bool("dry-run") && !ad.c.Bool("yes") {
		return ad.insist("") // fails before the pipe is used up
	}
	ad.api = ad.api.Reviewing(nil) // the part is confirmed as a whole, and must not stop halfway for a confirmation
	level, err := ad.featureLevel(ctx)
	if err != nil {
		return err
	}
	archive, err := ad.readArchive(ctx, source)
	if err != nil {
		return err
	}
	defer archive.Close()
	plan, err := archive.Select(ctx, part)
	if err != nil {
		return partError(err)
	}
	plan.FeatureLevel = level
	checked, err := ad.passOver(ctx, plan.Check, 0)
	if err != nil {
		return partError(err)
	}
	if refusal := ad.refusePart(&part, &checked); refusal != nil || ad.c.Bool("dry-run") {
		return errors.Join(ad.printPart(&checked), refusal)
	}
	question := fmt.Sprintf("Restore %d items into tenant %s?", checked.Total(partial.Restored), checked.Tenant)
	if checked.NewTenant {
		question = fmt.Sprintf("Create tenant %s with %d items, including the logins of the backup?", checked.Tenant, checked.Total(partial.Restored))
	}
	if err := ad.insist(question); err != nil {
		return err
	}
	done, err := ad.passOver(ctx, plan.Run, max(1, checked.Total()))
	if err != nil {
		warn(ad.app.errOut, "the restore stopped after at least %d of %d items: repeat the command to continue. Until then, "+
			"a new tenant stays suspended, and a new stream stores no publishes", done.Total(), checked.Total())
		return err
	}
	if err := ad.refusePart(&part, &done); err != nil {
		return errors.Join(ad.printPart(&done), failf(exitFailed, "the cluster has changed since the check, and the restore is incomplete"))
	}
	if len(done.Stranded) > 0 {
		return errors.Join(ad.printPart(&done), failf(exitFailed, "the data is restored, but %s", printable(strings.Join(done.Stranded, "; "))))
	}
	return ad.printPart(&done)
}

func partError(err error) error {
	switch {
	case errors.Is(err, partial.ErrNotFound):
		return failf(exitNotFound, "%w", err)
	case errors.Is(err, partial.ErrConflict):
		return failf(exitGuard, "%w", err)
	}
	return err
}

// featureLevel returns the cluster's feature level.
func (ad *admin) featureLevel(ctx context.Context) (level int, _ error) {
	st, err := ad.api.ForTenant("").Status(ctx)
	if p, ok := errors.AsType[*view.Problem](err); ok && p.Status == http.StatusForbidden {
		return cluster.KnownFeatureLevel, nil // the key belongs to a tenant, and the import checks the level too
	}
	return st.FeatureLevel, err
}

func (ad *admin) readArchive(ctx context.Context, source *backupSource) (archive *partial.Archive, _ error) {
	b, err := source.scan(ctx, func(r io.Reader) (_ *raftfsm.Backup, err error) {
		if archive, err = partial.Read(r); err != nil {
			return nil, err
		}
		return archive.Backup, nil
	})
	switch {
	case err != nil:
	case b.Header.FeatureLevel > cluster.KnownFeatureLevel:
		err = failf(exitGuard, "the backup has feature level %d, and this program knows %d: use a newer version of flotilla",
			b.Header.FeatureLevel, cluster.KnownFeatureLevel)
	default:
		err = ad.announceBackup(source, b)
	}
	if err != nil && archive != nil {
		archive.Close()
	}
	return archive, err
}

// passOver checks a part if total is 0, and otherwise restores that many items. Only the last pass of a run prints notes.
func (ad *admin) passOver(ctx context.Context, pass func(context.Context, partial.Options) (partial.Report, error), total int) (partial.Report, error) {
	c, noted := ad.c, map[partial.Outcome]int{}
	progress := importProgress{ad: ad, what: "items", total: total, printed: time.Now()}
	defer progress.erase()
	var drawn time.Time
	return pass(ctx, partial.Options{
		API: ad.api, Now: time.Now,
		Send: func(ctx context.Context, api *client.Client, in view.Import) (view.Imported, error) {
			sender := dbImport{admin: &admin{api: api}, reached: true}
			return sender.send(ctx, in)
		},
		Progress: func(done int) {
			if total > 0 && time.Since(drawn) >= pollInterval {
				drawn = time.Now()
				progress.show(min(done, total))
			}
		},
		Note: func(o partial.Outcome, text string) {
			decides := o == partial.Refused && !c.Bool("skip-bad")
			if total == 0 && !c.Bool("dry-run") && !decides {
				return
			}
			progress.erase()
			if noted[o]++; noted[o] <= dbNotesShown || c.Bool("verbose") {
				warn(ad.app.errOut, "%s: %s", o, printable(text))
			} else if noted[o] == dbNotesShown+1 {
				warn(ad.app.errOut, "%s: there are more, which --verbose names", o)
			}
		},
	})
}

// refusePart says why a checked part must not be restored, or is nil.
func (ad *admin) refusePart(part *partial.Part, r *partial.Report) error {
	var reasons []string
	for _, q := range r.Quotas {
		if q.Needed > q.Free {
			reasons = append(reasons, fmt.Sprintf("%s leaves %d, and the part needs %d: raise it", printable(q.Name), q.Free, q.Needed))
		}
	}
	named := r.Counts[partial.Streams]
	if part.Queue != "" {
		named = r.Counts[partial.Queues]
	}
	switch n := r.Total(partial.Refused); {
	case n > 0 && !ad.c.Bool("skip-bad"):
		reasons = append(reasons, fmt.Sprintf("%d items cannot be restored: resolve the cause, or leave them out with --skip-bad", n))
	case part.Whole() || named[partial.Restored]+named[partial.Repeated] > 0:
	case part.Retained != "" && r.Total() == 0:
		return failf(exitNotFound, "no retained message of tenant %s in the backup matches %q", part.Tenant, part.Retained)
	case part.Retained != "":
	case named[partial.Kept] > 0:
		reasons = append(reasons, "the name is in use, and a restore changes no stream or queue that exists: choose another name with --as")
	default:
		reasons = append(reasons, "the stream or queue cannot be restored on its own: --dry-run says why")
	}
	if len(reasons) == 0 {
		return nil
	}
	return failf(exitGuard, "%s\nnothing was changed", strings.Join(reasons, "\n"))
}

func (ad *admin) printPart(r *partial.Report) error {
	for _, text := range r.Warnings {
		warn(ad.app.errOut, "%s", printable(text))
	}
	if r.Counts[partial.Retained][partial.Repeated]+r.Counts[partial.Sessions][partial.Repeated] > 0 {
		warn(ad.app.errOut, "an earlier run has handled some sessions or retained messages: if they were deleted since, pass a new --label")
	}
	if ad.structured() || ad.c.Bool("quiet") {
		raw, err := json.Marshal(r)
		return ad.changed(raw, err, "")
	}
	rows := [][]string{{"KIND", "RESTORED", "DONE BEFORE", "SUPERSEDED", "EXPIRED", "SKIPPED", "REFUSED"}}
	if r.DryRun {
		rows[0][1] = "TO RESTORE"
	}
	for _, kind := range partial.Kinds() {
		row := []string{strings.NewReplacer("acl_", "ACL ", "api_", "API ", "mqtt_sn_", "MQTT-SN ", "_", " ").Replace(string(kind))}
		for _, o := range partial.Outcomes() {
			row = append(row, strconv.Itoa(r.Counts[kind][o]))
		}
		if r.Counts[kind] != nil {
			rows = append(rows, row)
		}
	}
	switch err := writeRows(ad.app.out, rows); {
	case err != nil:
		return err
	case ad.c.Bool("dry-run") && r.NewTenant:
		return ad.said("dry run: tenant/" + r.Tenant + " would be created; nothing was changed")
	case ad.c.Bool("dry-run"):
		return ad.said("dry run: nothing was changed")
	case r.NewTenant && !r.DryRun:
		return ad.said("tenant/" + r.Tenant + " created")
	}
	return nil
}
