package backup

import (
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

func (bm *Manager) spoolPath(name string) string {
	fs := bm.FS()
	return fs.PathJoin(fs.PathJoin(bm.Cfg.DataDir, restoreDir), name)
}

// spoolSpace returns how large an upload may be, or a refusal if that is less than size.
func (bm *Manager) spoolSpace(size int64) (int64, error) {
	room := int64(math.MaxInt64 - 1)
	if free, err := bm.limits.DiskFree(); err == nil {
		room = max(0, free-bm.Cfg.Limits.DiskFreeMin)
	}
	if size > room {
		return 0, view.Refuse(view.CodeStorageFull, "the backup is %d bytes, but only %d are available on this node's disk: send it to another node", size, room)
	}
	return room, nil
}

// spool writes an upload to the disk and reads it back.
func (bm *Manager) spool(name string, upload io.Reader, size int64) (*raftfsm.Backup, error) {
	fs := bm.FS()
	room, err := bm.spoolSpace(size)
	if err != nil {
		return nil, err
	}
	if err := fs.MkdirAll(fs.PathJoin(bm.Cfg.DataDir, restoreDir), 0o700); err != nil {
		return nil, fmt.Errorf("store the uploaded backup: %w", err)
	}
	f, err := fs.Create(bm.spoolPath(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("store the uploaded backup: %w", err)
	}
	// The size of the upload may be unknown.
	took, err := io.Copy(struct{ io.Writer }{f}, io.LimitReader(upload, room+1))
	if took > room {
		return nil, errors.Join(view.Refuse(view.CodeStorageFull, "the backup is larger than the %d bytes available on this node's disk: send it to another node", room), f.Close())
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, view.Refuse(view.CodeInvalid, "the upload is incomplete: %v", err)
	}
	return bm.openSpool(name)
}

// openSpool verifies a file in the spool.
func (bm *Manager) openSpool(name string) (*raftfsm.Backup, error) {
	f, err := bm.FS().Open(bm.spoolPath(name))
	if err != nil {
		return nil, err
	}
	b, err := raftfsm.CheckBackup(f, nil)
	err = errors.Join(err, f.Close())
	if errors.Is(err, raftfsm.ErrCorrupt) || errors.Is(err, raftfsm.ErrIdentity) {
		return nil, view.Refuse(view.CodeInvalid, "nothing was changed: %v", err)
	}
	return b, err
}

// keepSpool makes an upload the file of the next attempt.
func (bm *Manager) keepSpool(name string) error {
	bm.restore.kept.Add(1) // before the rename: an earlier attempt may be about to delete its file
	fs := bm.FS()
	if err := fs.Rename(bm.spoolPath(name), bm.spoolPath(restoreFile)); err != nil {
		return err
	}
	// The first upload has made the directory, too.
	for _, dir := range []string{bm.spoolPath(""), bm.Cfg.DataDir} {
		d, err := fs.OpenDir(dir)
		if err != nil {
			return err
		}
		if err := errors.Join(d.Sync(), d.Close()); err != nil {
			return err
		}
	}
	return nil
}

// dropSpool deletes a file that nobody needs any more.
func (bm *Manager) dropSpool() {
	if err := bm.FS().Remove(bm.spoolPath(restoreFile)); err != nil && !oserror.IsNotExist(err) {
		bm.Log.Debug("cannot delete the uploaded backup", zap.Error(err))
	}
}

// dropUploads deletes the unfinished uploads of an earlier process.
func (bm *Manager) dropUploads() {
	fs := bm.FS()
	names, err := fs.List(fs.PathJoin(bm.Cfg.DataDir, restoreDir))
	if err != nil {
		return // the directory does not exist
	}
	for _, name := range names {
		if !strings.HasPrefix(name, uploadPrefix) {
			continue
		}
		if err := fs.Remove(bm.spoolPath(name)); err != nil {
			bm.Log.Warn("cannot delete an interrupted upload", zap.String("event", "restore.skipped"), zap.String("file", name), zap.Error(err))
		}
	}
}
