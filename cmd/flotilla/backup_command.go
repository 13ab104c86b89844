package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/cluster/backup"
	"github.com/flotilla-mqtt/flotilla/cluster/durable"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/config"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/backupstore"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/impact"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

const backupHelp = `A backup contains sessions with their subscriptions, wills and queued messages, shared subscriptions,
retained messages, users, ACL rules, tenants, settings and API keys, with a consistent snapshot of each shard.
The cluster keeps serving clients. FILE is a path, - for standard output, or s3://BUCKET/KEY; it appears
only when the backup is complete. For scheduled backups, see the backup section of the node configuration.

  flotilla cluster backup monday.backup
  flotilla cluster backup --check monday.backup
  flotilla cluster backup - | ssh vault 'cat > monday.backup'
  flotilla cluster backup s3://backups/monday.backup --s3-endpoint https://s3.example.net
  flotilla cluster backup --list /var/backups/flotilla`

const restoreHelp = `The cluster must be empty, and bootstrapped with the same settings.shards as the one that was backed up.
If that cluster has split shards since, this one repeats the splits first. FILE is a path or s3://BUCKET/KEY.
No node serves clients until the restore is complete; clients then resume their sessions with their old
client IDs.

Sessions come back disconnected, and their expiry interval continues where it stopped. The wills of clients
that were connected are published as if their node had died. If the node that received the file dies, it
resumes the restore when it restarts. You can also repeat the command, or use flotilla operation cancel.

  flotilla cluster restore monday.backup --wait
  flotilla cluster restore s3://backups/monday.backup --s3-endpoint https://s3.example.net --wait`

func (a *app) backupCommand() *cli.Command {
	return &cli.Command{
		Name: "backup", Usage: "back up the cluster to a file or to S3; verify and list backups", ArgsUsage: "FILE",
		Flags: slices.Concat(commonFlags(), s3Flags(), []cli.Flag{
			&cli.BoolFlag{Name: "check", Usage: "verify FILE and print what it contains; needs no cluster"},
			&cli.BoolFlag{Name: "list", Usage: "list the backups in a directory or under s3://BUCKET/PREFIX; needs no cluster"},
		}),
		Description: backupHelp, Action: a.call(1, 1, a.backup),
	}
}

func (a *app) restoreCommand() *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "restore a backup into an empty cluster", ArgsUsage: "FILE",
		Flags: append(changeFlags(), s3Flags()...), Description: restoreHelp, Action: a.call(1, 1, a.restoreBackup),
	}
}

// counter shows the progress of a copy. It updates one line on a terminal, and otherwise prints a line at
// intervals.
type counter struct {
	n     atomic.Int64
	total int64 // 0: not known
	stop  chan struct{}
	done  chan struct{}
}

func (ad *admin) count(what string, total int64) *counter {
	c := &counter{total: total, stop: make(chan struct{}), done: make(chan struct{})}
	live := terminal(ad.app.errOut)
	every := progressEvery
	if live {
		every = pollInterval
	}
	go func() {
		defer close(c.done)
		tick := time.NewTicker(every)
		defer tick.Stop()
		for {
			select {
			case <-c.stop:
				if live {
					fmt.Fprint(ad.app.errOut, "\r\x1b[K")
				}
				return
			case <-tick.C:
			}
			line := what + " " + config.Size(c.n.Load()&^1023).String()
			if c.total > 0 {
				line += fmt.Sprintf(" of %s, %d %%", config.Size(c.total&^1023), c.n.Load()*100/c.total)
			}
			switch {
			case ad.c.Bool("quiet"):
			case live:
				fmt.Fprintf(ad.app.errOut, "\r\x1b[K%s", line)
			default:
				fmt.Fprintln(ad.app.errOut, line)
			}
		}
	}()
	return c
}

func (c *counter) end() { close(c.stop); <-c.done }

// Write implements io.Writer: it counts.
func (c *counter) Write(p []byte) (int, error) {
	c.n.Add(int64(len(p)))
	return len(p), nil
}

func (a *app) backup(ctx context.Context, ad *admin) error {
	name := ad.c.Args().First()
	if err := checkLocation(name); err != nil {
		return err
	}
	if ad.c.Bool("list") {
		return ad.listBackups(ctx, name)
	}
	if ad.c.Bool("check") {
		b, err := ad.checkFile(ctx, name)
		if err != nil {
			return err
		}
		return ad.printBackup(a.out, name, b)
	}
	if name == "-" {
		b, err := ad.fetchBackup(ctx, a.out)
		if err != nil {
			return err
		}
		return ad.printBackup(a.errOut, "stdout", b)
	}
	write := ad.backupTo
	if backupstore.IsS3(name) {
		write = ad.backupToS3
	}
	b, err := write(ctx, name)
	if err != nil {
		return err
	}
	return ad.printBackup(a.out, name, b)
}

// maxLinks is the longest chain of symbolic links, as in the kernel.
const maxLinks = 40

// backupTo writes a backup to a file, which appears under its name when it is complete. It replaces the
// target of a symbolic link, not the link. It writes directly to a pipe or a device such as /dev/null, because
// replacing one would break its other users.
func (ad *admin) backupTo(ctx context.Context, name string) (*raftfsm.Backup, error) {
	if st, err := os.Stat(name); err == nil && !st.Mode().IsRegular() {
		f, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err != nil {
			return nil, fmt.Errorf("write the backup: %w", err)
		}
		b, err := ad.fetchBackup(ctx, f)
		return b, errors.Join(err, f.Close())
	}
	for range maxLinks { // the target of a link need not exist
		to, err := os.Readlink(name)
		if err != nil {
			break
		}
		if !filepath.IsAbs(to) {
			to = filepath.Dir(name) + string(filepath.Separator) + to
		}
		name = to
	}
	f, err := os.CreateTemp(filepath.Dir(name), "."+filepath.Base(name)+".*")
	if err != nil {
		return nil, fmt.Errorf("write the backup: %w", err)
	}
	b, err := ad.fetchBackup(ctx, f)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = durable.Rename(f.Name(), name)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // a partial backup is useless
	}
	return b, err
}

// fetchBackup copies a backup to w and verifies it while it is copied.
func (ad *admin) fetchBackup(ctx context.Context, w io.Writer) (*raftfsm.Backup, error) {
	type outcome struct {
		b   *raftfsm.Backup
		err error
	}
	r, pw := io.Pipe()
	checked := make(chan outcome, 1)
	go func() {
		b, err := raftfsm.CheckBackup(r, nil)
		_, _ = io.Copy(io.Discard, r) // the copy must not block after the check has failed
		checked <- outcome{b, err}
	}()
	progress := ad.count("backup:", 0)
	err := ad.api.Backup(ctx, io.MultiWriter(w, progress, pw))
	_ = pw.Close() // of a pipe: never fails
	progress.end()
	o := <-checked
	switch {
	case err != nil:
		return nil, err
	case o.err != nil:
		return nil, failf(exitServer, "the node sent an invalid backup: %v", o.err)
	}
	return o.b, nil
}

func (ad *admin) checkFile(ctx context.Context, name string) (*raftfsm.Backup, error) {
	f, size, err := ad.openBackup(ctx, name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	progress := ad.count("verify:", size)
	b, err := raftfsm.CheckBackup(f, func(n int) { progress.n.Add(int64(n)) })
	progress.end()
	if err != nil {
		return nil, failf(exitFailed, "%s: %v", name, err)
	}
	return b, nil
}

// printBackup prints a summary of a backup.
func (ad *admin) printBackup(out io.Writer, name string, b *raftfsm.Backup) error {
	if ad.c.Bool("quiet") {
		return nil
	}
	if out == ad.app.out && (ad.format == "json" || ad.format == "yaml") {
		raw, err := json.Marshal(struct {
			ID    string               `json:"id"`
			Bytes int64                `json:"bytes"`
			Head  raftfsm.BackupHeader `json:"backup"`
		}{b.ID, b.Bytes, b.Header})
		if err != nil {
			return fmt.Errorf("encode the summary of the backup: %w", err)
		}
		return ad.printRaw(raw)
	}
	var sum raftfsm.BackupGroup
	for _, g := range b.Header.Groups {
		sum.Sessions, sum.Subscriptions, sum.Shares = sum.Sessions+g.Sessions, sum.Subscriptions+g.Subscriptions, sum.Shares+g.Shares
		sum.Messages, sum.Retained, sum.Originated = sum.Messages+g.Messages, sum.Retained+g.Retained, sum.Originated+g.Originated
	}
	h := b.Header
	_, err := fmt.Fprintf(out, "%s: cluster %s, %s, %d shards, %s\n  %d sessions, %d subscriptions, %d queued messages, %d shared subscriptions, %d retained messages, %d in flight\n",
		name, h.ClusterID, h.CreatedAt.Format(time.RFC3339), h.Shards, config.Size(b.Bytes&^1023), sum.Sessions, sum.Subscriptions, sum.Messages, sum.Shares, sum.Retained, sum.Originated)
	if len(h.Ranges) > 0 && err == nil {
		_, err = fmt.Fprintf(out, "  restore it into a cluster with settings.shards: %d, which then repeats the splits\n", h.BootstrapShards())
	}
	if ad.format == "wide" && err == nil {
		for _, g := range h.Groups {
			if _, err = fmt.Fprintf(out, "  group %d at index %d, digest %s\n", g.Group, g.Index, g.Digest); err != nil {
				return err
			}
		}
	}
	return err
}

// fitsHere checks that the cluster is reachable, compatible with the backup, and empty.
func (ad *admin) fitsHere(ctx context.Context, b *raftfsm.Backup) error {
	st, err := ad.api.Status(ctx)
	if err != nil {
		return err
	}
	var parents []uint32
	for _, g := range st.Groups {
		if g.Kind == "shard" {
			parents = append(parents, g.Parent)
		}
	}
	if err := b.Header.CheckShards(parents); err != nil {
		return failf(exitGuard, "%v", err)
	}
	if err := backup.CheckLevel(b, uint32(st.FeatureLevel)); err != nil {
		return failf(exitGuard, "%v", err)
	}
	for _, path := range []string{client.PathSessions, client.PathRetained} {
		list, err := ad.api.All(ctx, path, nil, 1)
		if err != nil {
			return err
		}
		if len(list.Items) > 0 {
			return failf(exitGuard, "this cluster is not empty: %s", string(list.Items[0]))
		}
	}
	return nil
}

func (a *app) restoreBackup(ctx context.Context, ad *admin) error {
	name := ad.c.Args().First()
	if err := checkLocation(name); err != nil {
		return err
	}
	b, err := ad.checkFile(ctx, name)
	if err != nil {
		return err
	}
	if ad.format != "json" && ad.format != "yaml" {
		if err := ad.printBackup(a.errOut, name, b); err != nil {
			return err
		}
	}
	if ad.c.Bool("dry-run") {
		if err := ad.fitsHere(ctx, b); err != nil {
			return err
		}
		return ad.said("the backup is intact and can be restored into this cluster; nothing was changed")
	}
	if b.LargeRecord != "" { // an older node would accept the file, and then retry the record for ever
		st, err := ad.api.Status(ctx)
		if err != nil {
			return err
		}
		if err := backup.CheckLevel(b, uint32(st.FeatureLevel)); err != nil {
			return failf(exitGuard, "%v", err)
		}
	}
	ad.preview(ctx, func(ctx context.Context) impact.Lines { return impact.Restore(ctx, ad.api) })
	if err := ad.confirmOrWarn("Restore it into this cluster? No client is served until it is done."); err != nil {
		return err
	}
	progress := ad.count("upload:", b.Bytes)
	op, err := ad.api.Restore(ctx, b.Bytes, func() (io.ReadCloser, error) {
		f, _, err := ad.openBackup(ctx, name)
		if err != nil {
			return nil, err
		}
		progress.n.Store(0)
		return struct {
			io.Reader
			io.Closer
		}{io.TeeReader(f, progress), f}, nil
	})
	progress.end()
	return ad.operation(ctx, op, err, "backup restored: clients are served", "the restore is in progress")
}
