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
	"strings"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/backup/backupstore"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const backupHelp = `A backup contains sessions with their subscriptions, wills and queued messages, shared subscriptions,
retained messages, users, ACL rules, tenants, settings and API keys, with a consistent snapshot of each shard.
The cluster keeps serving clients. FILE is a path, - for standard output, or s3://BUCKET/KEY; it appears
only when the backup is complete. For scheduled backups, see the backup section of the node configuration.
If FLOTILLA_CONFIG names such a file, its backup.s3 and backup.encryption keys are the defaults of the flags.

  flotilla cluster backup monday.backup
  flotilla cluster backup --check monday.backup
  flotilla cluster backup monday.backup.age --recipients-file backup.pub
  flotilla cluster backup --check monday.backup.age --identity backup.key
  flotilla cluster backup - | ssh vault 'cat > monday.backup'
  flotilla cluster backup s3://backups/monday.backup --s3-endpoint https://s3.example.net
  flotilla cluster backup --list /var/backups/flotilla`

func (a *app) backupCommand() *cli.Command {
	return &cli.Command{
		Name: "backup", Usage: "back up the cluster to a file or to S3; verify and list backups", ArgsUsage: "FILE",
		Flags: slices.Concat(commonFlags(), s3Flags(), encryptionFlags(), []cli.Flag{
			identityFlag(),
			&cli.BoolFlag{Name: "check", Usage: "verify FILE (- for standard input) and print what it contains; needs no cluster"},
			&cli.BoolFlag{Name: "list", Usage: "list the *.backup and *.backup.age files in a directory or under " +
				"s3://BUCKET/PREFIX, oldest first; needs no cluster"},
		}),
		Description: backupHelp, Action: a.call(1, 1, a.backup),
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
	if err := checkEncryptionFlags(ad.c); err != nil {
		return err
	}
	if ad.c.Bool("list") {
		return ad.listBackups(ctx, name)
	}
	if ad.c.Bool("check") {
		source, err := ad.backupSource(ctx, name)
		if err != nil {
			return err
		}
		b, err := source.check(ctx)
		if err != nil {
			return err
		}
		return ad.printBackup(a.out, source.name, b)
	}
	own := ad.backupDefaults()
	keys, err := ad.recipients(own)
	if err != nil {
		return err
	}
	if len(keys) == 0 && (own.invalid != nil || strings.HasSuffix(name, backupstore.EncryptedSuffix)) {
		warn(a.errOut, "%s will not be encrypted: give a public key with --recipient", name)
	}
	if name == "-" {
		if terminal(a.out) {
			return usagef("standard output is a terminal, which would damage the backup: redirect it, and run a " +
				"container without a TTY")
		}
		b, err := ad.fetchBackup(ctx, a.out, keys)
		if err != nil {
			return err
		}
		return ad.printBackup(a.errOut, "stdout", b)
	}
	var b *verifiedBackup
	if backupstore.IsS3(name) {
		b, err = ad.backupToS3(ctx, name, own, keys)
	} else {
		b, err = ad.backupTo(ctx, name, keys)
	}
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
func (ad *admin) backupTo(ctx context.Context, name string, keys backupstore.Recipients) (*verifiedBackup, error) {
	if st, err := os.Stat(name); err == nil && !st.Mode().IsRegular() {
		f, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err != nil {
			return nil, fmt.Errorf("write the backup: %w", err)
		}
		b, err := ad.fetchBackup(ctx, f, keys)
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
	b, err := ad.fetchBackup(ctx, f, keys)
	if err == nil {
		err = checkReplaceable(name, b)
	}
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

// checkReplaceable lets a backup replace only an empty file or an earlier backup of its cluster, so that a job can
// write the same path every day. The cluster of an encrypted backup is unknown, and another encrypted one may replace it.
func checkReplaceable(name string, b *verifiedBackup) error {
	f, err := os.Open(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("check the existing file: %w", err)
	}
	defer f.Close()
	if st, err := f.Stat(); err == nil && st.Size() == 0 {
		return nil
	}
	refuse := func(what string) error {
		return failf(exitGuard, "%s exists and %s: remove it, or choose another name", name, what)
	}
	content, encrypted, err := backupstore.Identities(nil).Decrypt(f)
	switch {
	case encrypted && b.encrypted:
		return nil
	case encrypted:
		return refuse("is encrypted, but this backup is not")
	case err != nil:
		return fmt.Errorf("check the existing file: %w", err)
	}
	switch old, err := raftfsm.ReadBackupHeader(content); {
	case err != nil:
		return refuse("is not a backup that this version can read")
	case old.ClusterID != b.Header.ClusterID:
		return refuse("is a backup of another cluster")
	}
	return nil
}

// targetWriter keeps the error of a write, which the API client reports as an interrupted download.
type targetWriter struct {
	w   io.Writer
	err error
}

// Write implements io.Writer.
func (t *targetWriter) Write(p []byte) (n int, _ error) {
	n, t.err = t.w.Write(p)
	return n, t.err
}

// fetchBackup copies a backup to w, encrypted if there are keys, and verifies it while it is copied.
func (ad *admin) fetchBackup(ctx context.Context, w io.Writer, keys backupstore.Recipients) (*verifiedBackup, error) {
	file, err := keys.Encrypt(w)
	if err != nil {
		return nil, fmt.Errorf("write the backup: %w", err)
	}
	target := &targetWriter{w: file}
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
	err = ad.api.Backup(ctx, io.MultiWriter(target, progress, pw))
	_ = pw.Close() // of a pipe: never fails
	progress.end()
	o := <-checked
	switch {
	case target.err != nil:
		return nil, target.err
	case err != nil:
		return nil, err
	case o.err != nil:
		return nil, failf(exitServer, "the node sent an invalid backup: %v", o.err)
	}
	return &verifiedBackup{o.b, len(keys) > 0}, file.Close()
}

// printBackup prints a summary of a backup.
func (ad *admin) printBackup(out io.Writer, name string, b *verifiedBackup) error {
	if ad.c.Bool("quiet") {
		return nil
	}
	if out == ad.app.out && (ad.format == "json" || ad.format == "yaml") {
		raw, err := json.Marshal(struct {
			ID        string               `json:"id"`
			Bytes     int64                `json:"bytes"`
			Head      raftfsm.BackupHeader `json:"backup"`
			Encrypted bool                 `json:"encrypted"`
		}{b.ID, b.Bytes, b.Header, b.encrypted})
		if err != nil {
			return fmt.Errorf("encode the summary of the backup: %w", err)
		}
		return ad.printRaw(raw)
	}
	var sum raftfsm.BackupGroup
	for _, g := range b.Header.Groups {
		sum.Sessions, sum.Subscriptions, sum.Shares = sum.Sessions+g.Sessions, sum.Subscriptions+g.Subscriptions, sum.Shares+g.Shares
		sum.Messages, sum.Retained, sum.Originated = sum.Messages+g.Messages, sum.Retained+g.Retained, sum.Originated+g.Originated
		sum.Add(g.Holdings)
	}
	h := b.Header
	_, err := fmt.Fprintf(out, "%s: cluster %s, %s, %d shards, %s\n  %d sessions, %d subscriptions, %d queued messages, %d shared subscriptions, %d retained messages, %d in flight\n",
		printable(name), printable(h.ClusterID), h.CreatedAt.Format(time.RFC3339), h.Shards, config.Size(b.Bytes&^1023), sum.Sessions, sum.Subscriptions, sum.Messages, sum.Shares, sum.Retained, sum.Originated)
	if sum.Holdings != (state.Holdings{}) && err == nil { // zeros could be wrong for a backup of an older version
		_, err = fmt.Fprintf(out, "  %d streams with %d messages, %d delayed messages, %d dead letters among the queued messages\n",
			sum.Streams, sum.StreamMessages, sum.DelayedMessages, sum.DeadLetters)
	}
	if ad.c.Bool("check") && err == nil {
		_, err = fmt.Fprintf(out, "  taken at feature level %d\n", h.FeatureLevel)
	}
	if b.encrypted && err == nil {
		_, err = fmt.Fprintln(out, "  encrypted with age")
	}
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
