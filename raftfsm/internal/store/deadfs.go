package store

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// DeadFS is the file system of a host. Once the host is dead nothing reaches the disk any more, and
// every change seems to succeed: a database that retries a failed write for ever then comes to rest,
// and what is on the disk is what a crash at that moment leaves.
type DeadFS struct {
	vfs.FS
	Dead   func() bool
	Synced func(path string, d time.Duration)
	// Fail makes the host dead when a WAL or a blob file cannot be written. nil: the database gets the error.
	Fail func(error)

	lastWALSync atomic.Int64 // how long the last fsync of a WAL file took
}

var (
	_ vfs.FS   = (*DeadFS)(nil)
	_ vfs.File = (*deadFile)(nil)
)

func (f *DeadFS) wrap(file vfs.File, name string, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &deadFile{File: file, fs: f, name: name}, nil
}

func (f *DeadFS) Create(name string, cat vfs.DiskWriteCategory) (vfs.File, error) {
	if f.Dead() {
		return nullFile{}, nil
	}
	file, err := f.FS.Create(name, cat)
	if f.failsHost(name, err) {
		return nullFile{}, nil
	}
	return f.wrap(file, name, err)
}

func (f *DeadFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	return f.wrap(file, name, err)
}

func (f *DeadFS) OpenReadWrite(name string, cat vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	if f.Dead() {
		return nullFile{}, nil
	}
	file, err := f.FS.OpenReadWrite(name, cat, opts...)
	return f.wrap(file, name, err)
}

func (f *DeadFS) OpenDir(name string) (vfs.File, error) {
	if f.Dead() {
		return nullFile{}, nil
	}
	file, err := f.FS.OpenDir(name)
	return f.wrap(file, name, err)
}

func (f *DeadFS) ReuseForWrite(oldname, newname string, cat vfs.DiskWriteCategory) (vfs.File, error) {
	if f.Dead() {
		return nullFile{}, nil
	}
	file, err := f.FS.ReuseForWrite(oldname, newname, cat)
	if f.failsHost(newname, err) {
		return nullFile{}, nil
	}
	return f.wrap(file, newname, err)
}

func (f *DeadFS) Link(oldname, newname string) error {
	return f.change(func() error { return f.FS.Link(oldname, newname) })
}

func (f *DeadFS) Remove(name string) error {
	return f.change(func() error { return f.FS.Remove(name) })
}

func (f *DeadFS) RemoveAll(name string) error {
	return f.change(func() error { return f.FS.RemoveAll(name) })
}

func (f *DeadFS) Rename(oldname, newname string) error {
	return f.change(func() error { return f.FS.Rename(oldname, newname) })
}

func (f *DeadFS) MkdirAll(dir string, perm os.FileMode) error {
	return f.change(func() error { return f.FS.MkdirAll(dir, perm) })
}

func (f *DeadFS) change(fn func() error) error {
	if f.Dead() {
		return nil
	}
	return f.after(fn())
}

// after forgives an error that death has overtaken.
func (f *DeadFS) after(err error) error {
	if err != nil && f.Dead() {
		return nil
	}
	return err
}

// Unwrap implements vfs.FS.
func (f *DeadFS) Unwrap() vfs.FS { return f.FS }

// deadFile is a file of a deadFS.
type deadFile struct {
	vfs.File
	fs   *DeadFS
	name string
}

func (f *deadFile) Write(p []byte) (int, error) {
	if f.fs.Dead() {
		return len(p), nil
	}
	n, err := f.File.Write(p)
	if f.fs.failsHost(f.name, err) {
		return len(p), nil
	}
	return n, err
}

// failsHost stops the host if err is an error of a WAL or a blob file, and reports whether it did. Pebble must not
// see such an error. It panics in the next append to the WAL, which may come before anybody has waited for the failed
// one, and it panics when it cannot finish a blob file.
func (f *DeadFS) failsHost(name string, err error) bool {
	switch {
	case err == nil || f.Fail == nil:
		return false
	case strings.HasSuffix(name, ".log"):
		f.Fail(fmt.Errorf("write the Raft log: %w", err))
	case strings.HasSuffix(name, blobSuffix):
		f.Fail(fmt.Errorf("write a blob file: %w", err))
	default:
		return false
	}
	return true
}

func (f *deadFile) Close() error {
	if err := f.File.Close(); !f.fs.failsHost(f.name, err) {
		return err
	}
	return nil
}

func (f *deadFile) WriteAt(p []byte, off int64) (int, error) {
	if f.fs.Dead() {
		return len(p), nil
	}
	return f.File.WriteAt(p, off)
}

func (f *deadFile) Preallocate(off, n int64) error {
	return f.fs.change(func() error { return f.File.Preallocate(off, n) })
}

func (f *deadFile) Sync() error { return f.sync(f.File.Sync) }

func (f *deadFile) SyncData() error { return f.sync(f.File.SyncData) }

func (f *deadFile) SyncTo(n int64) (full bool, err error) {
	err = f.fs.change(func() (err error) { full, err = f.File.SyncTo(n); return err })
	if f.fs.failsHost(f.name, err) {
		return false, nil
	}
	return full, err
}

func (f *deadFile) sync(fn func() error) error {
	if f.fs.Dead() {
		return nil
	}
	start := time.Now()
	err := fn()
	took := time.Since(start)
	if strings.HasSuffix(f.name, ".log") {
		f.fs.lastWALSync.Store(int64(took))
	}
	f.fs.Synced(f.name, took)
	if f.fs.failsHost(f.name, err) {
		return nil
	}
	return err
}

// nullFile takes what a dead host still writes.
type nullFile struct{}

func (nullFile) Close() error                           { return nil }
func (nullFile) Read([]byte) (int, error)               { return 0, io.EOF }
func (nullFile) ReadAt([]byte, int64) (int, error)      { return 0, io.EOF }
func (nullFile) Write(p []byte) (int, error)            { return len(p), nil }
func (nullFile) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }
func (nullFile) Preallocate(int64, int64) error         { return nil }
func (nullFile) Stat() (vfs.FileInfo, error)            { return nil, oserror.ErrNotExist }
func (nullFile) Sync() error                            { return nil }
func (nullFile) SyncTo(int64) (bool, error)             { return true, nil }
func (nullFile) SyncData() error                        { return nil }
func (nullFile) Prefetch(int64, int64) error            { return nil }
func (nullFile) Fd() uintptr                            { return vfs.InvalidFd }
