package payload

import (
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/flotilla-mqtt/flotilla/session"
)

// payloadDir holds the payloads that pass through a node.
const payloadDir = "payloads"

// payloadFiles is the number of open files at whose multiples NewFile forces a garbage collection, which
// closes the unused ones. Files take little memory, so the descriptors could run out before a regular
// collection.
const payloadFiles = 128

// heldPayload is a payload on this node's disk. It is closed when nobody holds it any more.
type heldPayload struct {
	vfs.File
	pace courtesy
}

// Write implements session.Spool.
func (p *heldPayload) Write(b []byte) (int, error) {
	k, err := p.File.Write(b)
	time.Sleep(p.pace.passed(k))
	return k, err
}

// NewFile returns a temporary file for a payload. The file has no name, so nobody else can open it. The
// garbage collector closes it when the last reference is gone.
func (pc *Carrier) NewFile() (session.Spool, error) {
	fs := pc.FS()
	dir := fs.PathJoin(pc.Cfg.DataDir, payloadDir)
	name := fs.PathJoin(dir, strconv.FormatUint(pc.files.Add(1), 10))
	f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		if err = fs.MkdirAll(dir, 0o700); err == nil {
			f, err = fs.Create(name, vfs.WriteCategoryUnspecified)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("keep a payload: %w", err)
	}
	if err := fs.Remove(name); err != nil {
		return nil, errors.Join(fmt.Errorf("keep a payload: %w", err), f.Close())
	}
	p := &heldPayload{File: f, pace: courtesy{heard: &pc.groups.SmallEntries}}
	runtime.AddCleanup(p, func(f vfs.File) {
		_ = f.Close() // it has no name: nothing of it is left
		pc.openFiles.Add(-1)
	}, f)
	if pc.openFiles.Add(1)%payloadFiles == 0 {
		runtime.GC()
	}
	return p, nil
}

// dropFiles deletes the files that are left when a process ends in the middle of NewFile.
func (pc *Carrier) dropFiles() {
	fs := pc.FS()
	_ = fs.RemoveAll(fs.PathJoin(pc.Cfg.DataDir, payloadDir)) // an empty file does no harm
}
