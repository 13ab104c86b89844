package store

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/blob"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	blobSuffix = ".blob"
	// blobWriteBytes is the size of a write to a blob file. Pebble would make a system call for every block.
	blobWriteBytes = 128 << 10
)

// blobFS finds damage in blob files before Pebble does, and stops the node. Pebble 2.1 panics, also in its own
// goroutines, when it tries to report a missing file, a corrupt footer, or a corrupt block during a rewrite.
type blobFS struct {
	vfs.FS
	fst *FailStop
}

// Open implements vfs.FS. It verifies the footer of a blob file.
func (fs blobFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := fs.FS.Open(name, opts...)
	if !strings.HasSuffix(name, blobSuffix) {
		return file, err
	}
	f := &blobFile{File: file, name: name, fst: fs.fst}
	if err != nil {
		return nil, f.fail(err)
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err == nil {
		f.size = readable.Size()
		_, err = blob.NewFileReader(context.Background(), readable, blob.FileReaderOptions{}) // it holds only file
	}
	if err != nil {
		return nil, errors.Join(f.fail(err), file.Close())
	}
	return f, nil
}

// Create implements vfs.FS. It buffers the writes to a blob file.
func (fs blobFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := fs.FS.Create(name, category)
	if err != nil || !strings.HasSuffix(name, blobSuffix) {
		return file, err
	}
	return &blobWriter{File: file, buf: bufio.NewWriterSize(file, blobWriteBytes)}, nil
}

// Unwrap implements vfs.FS.
func (fs blobFS) Unwrap() vfs.FS { return fs.FS }

// blobWriter is a blob file that is being written. Pebble syncs it before it uses it.
type blobWriter struct {
	vfs.File
	buf *bufio.Writer
}

func (w *blobWriter) Write(p []byte) (int, error) { return w.buf.Write(p) }
func (w *blobWriter) Sync() error                 { return errors.Join(w.buf.Flush(), w.File.Sync()) }
func (w *blobWriter) SyncData() error             { return errors.Join(w.buf.Flush(), w.File.SyncData()) }

// blobFile is a blob file that is open for reading.
type blobFile struct {
	vfs.File
	name string
	size int64
	fst  *FailStop
}

// ReadAt implements vfs.File. Pebble reads either the footer or exactly one block, whose checksum ReadAt verifies.
func (f *blobFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if err == nil && n >= block.TrailerLen && off+int64(n) < f.size {
		handle := block.Handle{Offset: uint64(off), Length: uint64(n - block.TrailerLen)}
		err = block.ValidateChecksum(block.ChecksumTypeCRC32c, p, handle)
	}
	if err == nil {
		return n, nil
	}
	err = f.fail(err)
	if bytes.Contains(debug.Stack(), []byte("runBlobFileRewrite")) {
		// A rewrite panics on any read error, which would replace the node's exit code. The node is exiting, and does
		// not wait long for a failed database to close.
		select {}
	}
	return 0, err
}

// fail stops the node. It keeps only the text of an error that Pebble would recognize as corruption.
func (f *blobFile) fail(err error) error {
	if pebble.IsCorruptionError(err) || oserror.IsNotExist(err) {
		err = fmt.Errorf("%w: %s", ErrCorrupt, err.Error())
	}
	err = fmt.Errorf("read %s: %w", f.name, err)
	f.fst.Fail(err)
	return err
}
