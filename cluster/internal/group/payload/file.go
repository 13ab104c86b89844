package payload

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"
	"weak"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// progressBytes is how much a publisher must send for its file to count as in use. A client that trickles
// single bytes must not keep its reservation.
const progressBytes = 16 << 10

// errLost is the error of reading a payload that the spool has refused or evicted.
var errLost = errors.New("the node has no disk space for the payload")

// file is the handle of a payload in the spool. The spool deletes the payload when no message refers to the
// handle any more. A file holds no descriptor between two calls.
type file struct {
	*record
	spool *spool

	// Owned by the writer.
	pace           courtesy
	size, progress int64
	failure        error // why a copy failed; readers may look once copied is closed
}

// record is what the spool knows of a file. It must not refer to the handle, except weakly.
type record struct {
	path   string
	handle weak.Pointer[file]
	// source is set for a copy of a payload that a shard stores. copied is closed when the copy has finished.
	source source
	copied chan struct{}

	reserved, written int64 // guarded by spool.mu

	used    atomic.Int64 // unix ns of the last read, or of the last progress in writing
	sending atomic.Int32 // uploads to shards and nodes in progress
	lost    atomic.Bool
}

func (r *record) touch() { r.used.Store(time.Now().UnixNano()) }

// NewFile returns a temporary file for a payload. If the disk has no space for the payload, the file discards
// what is written, and Divide refuses the message.
func (pc *Carrier) NewFile() (session.Spool, error) {
	pc.spool.mu.Lock()
	defer pc.spool.mu.Unlock()
	return pc.spool.createLocked(), nil
}

// discarded reports whether the payload of a message was discarded for lack of disk space.
func discarded(m *command.Message) bool {
	f, ok := m.Content.(*file)
	return ok && f.Lost()
}

// LacksSpace reports whether the payload of a message was discarded, and would be again even if there were no other files.
func (pc *Carrier) LacksSpace(m *command.Message) bool {
	return discarded(m) && (int64(m.Body.Size) > pc.spool.budget() || !m.Content.(*file).writable())
}

// writable reports whether the last byte of a discarded payload can be written now.
func (f *file) writable() bool {
	err := f.spool.open(f.path, true, func(h vfs.File) error {
		_, err := h.WriteAt([]byte{0}, max(0, f.size-1))
		return err
	})
	f.spool.wrote(f.record, 0, err) // this deletes the file again
	return err == nil
}

// Lost implements session.Evictable.
func (f *file) Lost() bool { return f.lost.Load() }

// Reserve implements mqtt.Reserver. Publishers that reserve the whole payload cannot block each other with
// half-written files.
func (f *file) Reserve(size int) { f.spool.reserve(f.record, int64(size), spaceWait) }

// Write implements session.Spool. It never fails, so that the connection can read the packet to its end and
// answer it.
func (f *file) Write(b []byte) (int, error) {
	f.store(b)
	time.Sleep(f.pace.passed(len(b)))
	return len(b), nil
}

// store appends to the file. After a failure the file is lost.
func (f *file) store(b []byte) {
	s, at := f.spool, f.size
	f.size += int64(len(b))
	if !s.reserve(f.record, f.size, spaceWait) {
		return
	}
	err := s.open(f.path, true, func(h vfs.File) error {
		_, err := h.WriteAt(b, at)
		return err
	})
	s.wrote(f.record, f.size, err)
	if f.size-f.progress >= progressBytes {
		f.progress = f.size
		f.touch()
	}
}

// ReadAt implements command.Content.
func (f *file) ReadAt(p []byte, off int64) (n int, err error) {
	defer runtime.KeepAlive(f) // or the spool could delete the file during the last read
	if f.Lost() {
		return 0, errLost
	}
	f.touch()
	err = f.spool.open(f.path, false, func(h vfs.File) (err error) {
		n, err = h.ReadAt(p, off)
		return err
	})
	if n < len(p) && f.Lost() {
		return n, errLost
	}
	return n, err
}

// open runs fn on an open file. It waits while Descriptors files are open.
func (s *spool) open(path string, write bool, fn func(vfs.File) error) error {
	s.descriptors <- struct{}{}
	defer func() { <-s.descriptors }()
	fs := s.node.FS()
	var h vfs.File
	var err error
	if !write {
		h, err = fs.Open(path)
	} else if h, err = fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified); err != nil && fs.MkdirAll(s.dir, 0o700) == nil {
		h, err = fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	}
	if err != nil {
		return fmt.Errorf("open a payload file: %w", err)
	}
	err = fn(h)
	if closeErr := h.Close(); err == nil {
		err = closeErr
	}
	return err
}
