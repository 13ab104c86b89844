package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
)

const (
	partialSuffix = ".partial"
	// syncEvery is how many bytes an upload writes between two fsyncs. One large fsync at the end would stall
	// the Raft log if it is on the same disk.
	syncEvery = 4 << 20
)

// Dir is a Store in an existing directory.
type Dir struct {
	Path string
	// If Path is on the same file system as DataDir, an upload fails before fewer than Reserve bytes are free.
	DataDir string
	Reserve int64

	free func(path string) (int64, error) // replaced by tests
}

// List implements Store.
func (d *Dir) List(context.Context) ([]File, error) {
	entries, err := os.ReadDir(d.Path)
	if err != nil {
		return nil, err
	}
	var files []File
	for _, e := range entries {
		if !isBackupName(e.Name()) {
			continue
		}
		info, err := os.Stat(filepath.Join(d.Path, e.Name()))
		switch {
		case errors.Is(err, fs.ErrNotExist): // another node has just deleted it
		case err != nil:
			return nil, err
		case info.Mode().IsRegular():
			files = append(files, File{Name: e.Name(), Bytes: info.Size(), Modified: info.ModTime().UTC()})
		}
	}
	return files, nil
}

// Delete implements Store.
func (d *Dir) Delete(_ context.Context, name string) error {
	if err := os.Remove(filepath.Join(d.Path, name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// DeletePartial implements Store.
func (d *Dir) DeletePartial(ctx context.Context, prefix string, abandoned func(name string) bool) error {
	entries, err := os.ReadDir(d.Path)
	for _, e := range entries {
		name, partial := strings.CutSuffix(e.Name(), partialSuffix)
		name = strings.TrimSuffix(name, filepath.Ext(name)) // the random part
		if partial && strings.HasPrefix(name, "."+prefix) && abandoned(name[1:]) {
			err = errors.Join(err, d.Delete(ctx, e.Name()))
		}
	}
	return err
}

// Create implements Store.
func (d *Dir) Create(ctx context.Context, name string) (Upload, error) {
	f, err := os.CreateTemp(d.Path, "."+name+".*"+partialSuffix)
	if err != nil {
		return nil, err
	}
	return &dirUpload{ctx: ctx, dir: d, file: f, name: name, guarded: d.sharesDataDisk()}, nil
}

func (d *Dir) freeBytes(path string) (int64, error) {
	if d.free != nil {
		return d.free(path)
	}
	usage, err := vfs.Default.GetDiskUsage(path)
	return int64(min(usage.AvailBytes, 1<<62)), err
}

// sharesDataDisk reports whether a backup takes space from the data directory. Btrfs subvolumes and ZFS
// datasets of one pool have different device numbers, but report the same free space.
func (d *Dir) sharesDataDisk() bool {
	if d.DataDir == "" {
		return false
	}
	here, err1 := d.freeBytes(d.Path)
	there, err2 := d.freeBytes(d.DataDir)
	return sameDevice(d.Path, d.DataDir) || err1 == nil && err2 == nil && here == there
}

type dirUpload struct {
	ctx      context.Context // of the upload
	dir      *Dir
	file     *os.File
	name     string
	guarded  bool
	unsynced int
}

// Write implements io.Writer.
func (u *dirUpload) Write(p []byte) (int, error) {
	if u.ctx.Err() != nil {
		return 0, context.Cause(u.ctx)
	}
	if u.guarded {
		free, err := u.dir.freeBytes(u.dir.Path)
		if err != nil {
			return 0, err
		}
		if free-int64(len(p)) < u.dir.Reserve {
			return 0, fmt.Errorf("not enough space in %s: it shares a file system with the data directory, "+
				"where %d MiB must stay free", u.dir.Path, u.dir.Reserve>>20)
		}
	}
	n, err := u.file.Write(p)
	if u.unsynced += n; err == nil && u.unsynced >= syncEvery {
		u.unsynced, err = 0, u.file.Sync()
	}
	return n, err
}

// Commit implements Upload.
func (u *dirUpload) Commit() error {
	if err := errors.Join(u.file.Sync(), u.file.Close()); err != nil {
		return err
	}
	return durable.Rename(u.file.Name(), filepath.Join(u.dir.Path, u.name))
}

// Abort implements Upload.
func (u *dirUpload) Abort() {
	_ = u.file.Close()
	_ = os.Remove(u.file.Name()) // if this fails, DeletePartial removes the file later
}
