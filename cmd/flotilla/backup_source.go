package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/backup/backupstore"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

// backupSource is a backup to read: a file, an S3 object or a pipe.
type backupSource struct {
	ad         *admin
	name       string
	stdin      bool
	pipe       bool // it can be read only once
	identities backupstore.Identities
}

func (ad *admin) backupSource(ctx context.Context, name string) (*backupSource, error) {
	s := &backupSource{ad: ad, name: name}
	if name == "-" {
		if terminal(ad.app.in) {
			return nil, usagef("standard input is a terminal: redirect a backup to it, and run a container without a TTY")
		}
		s.name, s.stdin, s.pipe = "stdin", true, true
	} else if st, err := os.Stat(name); err == nil {
		s.pipe = !st.Mode().IsRegular()
	}
	for _, file := range ad.c.StringSlice("identity") {
		if err := s.addIdentities(ctx, file); err != nil {
			return nil, usagef("--identity: %w", err)
		}
	}
	return s, nil
}

func (s *backupSource) addIdentities(ctx context.Context, file string) (err error) {
	var text []byte
	switch {
	case strings.Contains(file, "AGE-SECRET-KEY-"):
		return errors.New("give the name of the key file, not the key")
	case file != "-":
		text, err = textfile.Bytes(file, backupstore.MaxAgeKeyFile)
	case s.stdin:
		return errors.New("the key and the backup cannot both come from standard input")
	default:
		in := interruptible(ctx, io.NopCloser(s.ad.app.in))
		defer in.Close()
		text, err = io.ReadAll(io.LimitReader(in, backupstore.MaxAgeKeyFile))
	}
	if err != nil {
		return err
	}
	ids, err := backupstore.ParseIdentities(text)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	s.identities = append(s.identities, ids...)
	return nil
}

// interruptible returns a reader that fails when ctx is done. A read of standard input cannot be cancelled, so
// the goroutine may remain until the command exits.
func interruptible(ctx context.Context, in io.ReadCloser) io.ReadCloser {
	r, w := io.Pipe()
	stop := context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
	go func() {
		defer stop()
		defer in.Close()
		_, err := io.Copy(w, in)
		w.CloseWithError(err)
	}()
	return r
}

// openStored returns the bytes as they are stored. The size is 0 if it is not known.
func (s *backupSource) openStored(ctx context.Context) (io.ReadCloser, int64, error) {
	if s.stdin {
		return interruptible(ctx, io.NopCloser(s.ad.app.in)), 0, nil
	}
	if backupstore.IsS3(s.name) {
		store, key, err := s.ad.openS3Object(s.name, s.ad.backupDefaults())
		if err != nil {
			return nil, 0, err
		}
		return store.Open(ctx, key)
	}
	f, err := os.Open(s.name)
	if err != nil {
		return nil, 0, err
	}
	if st, err := f.Stat(); err == nil && !s.pipe {
		return f, st.Size(), nil
	}
	return interruptible(ctx, f), 0, nil
}

func (s *backupSource) open(ctx context.Context) (*backupReader, error) {
	f, size, err := s.openStored(ctx)
	if err != nil {
		return nil, err
	}
	r := &backupReader{Closer: f, source: s, size: size}
	if r.content, r.encrypted, err = s.identities.Decrypt(f); err == nil {
		return r, nil
	}
	_ = f.Close() // it was only read
	if errors.Is(err, backupstore.ErrNoIdentity) {
		return nil, usagef("%s: %w: give the private key with --identity FILE", s.name, err)
	}
	return nil, fmt.Errorf("%s: %w", s.name, err)
}

// check reads the backup to its end and verifies it.
func (s *backupSource) check(ctx context.Context) (*verifiedBackup, error) {
	return s.scan(ctx, checkBackup)
}

// scanFn reads a backup to its end and verifies it.
type scanFn func(io.Reader) (*raftfsm.Backup, error)

func checkBackup(r io.Reader) (*raftfsm.Backup, error) { return raftfsm.CheckBackup(r, nil) }

// scan is check for a caller that also needs the records.
func (s *backupSource) scan(ctx context.Context, read scanFn) (*verifiedBackup, error) {
	r, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	progress := s.ad.count("verify:", r.size)
	defer progress.end()
	return r.verify(progress, read)
}

// verifiedBackup describes a backup whose checksums are correct.
type verifiedBackup struct {
	*raftfsm.Backup
	encrypted bool
}

// backupReader reads the decrypted content of a backup.
type backupReader struct {
	io.Closer
	source    *backupSource
	content   io.Reader
	size      int64
	encrypted bool
	failure   error // of a read; the format check would report only its consequence
}

// Read implements io.Reader.
func (r *backupReader) Read(p []byte) (int, error) {
	n, err := r.content.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		r.failure = err
	}
	return n, err
}

// verify copies the content to w and verifies it meanwhile.
func (r *backupReader) verify(w io.Writer, read scanFn) (*verifiedBackup, error) {
	s := r.source
	b, err := read(io.TeeReader(r, w))
	switch {
	case errors.Is(r.failure, backupstore.ErrDownload):
		return nil, failf(exitFailed, "%v", r.failure)
	case r.failure != nil:
		return nil, failf(exitFailed, "%s: the backup is truncated, damaged or unreadable: %v", s.name, r.failure)
	case err != nil:
		return nil, failf(exitFailed, "%s: %v", s.name, err)
	case len(s.identities) > 0 && !r.encrypted:
		warn(s.ad.app.errOut, "%s is not encrypted, so --identity has no effect", s.name)
	}
	return &verifiedBackup{b, r.encrypted}, nil
}
