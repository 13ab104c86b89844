package store

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// minBlobValue is the size from which a flush writes a value to a blob file.
	minBlobValue = 512
	// maxBlobDepth is how many overlapping blob files a table may refer to before a compaction merges them. It
	// exceeds the depth that L0 can reach, so compactions that have fallen behind still move only keys.
	maxBlobDepth = 2000
	// maxGarbage is the fraction of deleted values in all blob files above which Pebble rewrites the emptiest ones.
	maxGarbage = 0.2
	// reclaimGarbage replaces maxGarbage for reclaimPeriod after a compaction that was requested to free space.
	reclaimGarbage = 0.03
	reclaimPeriod  = time.Minute
)

// EnableBlobFiles durably raises the format of db, so that later flushes store large values in blob files. It
// cannot be undone, and does nothing if db already has that format.
func EnableBlobFiles(db *pebble.DB) error {
	if db.FormatMajorVersion() >= pebble.FormatValueSeparation {
		return nil
	}
	// Pebble panics if the fsync of the directory fails.
	return CatchPanic(func() error { return db.RatchetFormatMajorVersion(pebble.FormatValueSeparation) })
}

// blobPolicy decides when one database rewrites its blob files.
type blobPolicy struct {
	fst         *FailStop
	checked     atomic.Bool // CheckBlobFiles has passed
	lastReclaim atomic.Pointer[time.Time]
}

// open opens a database that follows the policy. Pebble ignores it until EnableBlobFiles.
func (p *blobPolicy) open(dir string, o *pebble.Options) (*pebble.DB, error) {
	o.Experimental.ValueSeparationPolicy = p.current
	o.EventListener.BlobFileRewriteEnd = func(info pebble.BlobFileRewriteInfo) {
		// Pebble does not report this as a background error, and would retry forever.
		if info.Err != nil && !errors.Is(info.Err, pebble.ErrCancelledCompaction) {
			p.fst.Fail(fmt.Errorf("rewrite a blob file in %s: %w", dir, info.Err))
		}
	}
	db, err := pebble.Open(dir, o)
	if err != nil {
		return nil, err
	}
	if err := CheckBlobFiles(db, o.FS, dir); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	p.checked.Store(true)
	return db, nil
}

func (p *blobPolicy) current() pebble.ValueSeparationPolicy {
	policy := pebble.ValueSeparationPolicy{
		Enabled: true, MinimumSize: minBlobValue, MaxBlobReferenceDepth: maxBlobDepth, TargetGarbageRatio: maxGarbage,
	}
	switch last := p.lastReclaim.Load(); {
	case !p.checked.Load() || p.fst.IsDead(): // files may be missing, so no compaction may read them
		policy.MaxBlobReferenceDepth, policy.TargetGarbageRatio = math.MaxInt32, 1
	case last != nil && time.Since(*last) < reclaimPeriod:
		policy.TargetGarbageRatio = reclaimGarbage
	}
	return policy
}

// CheckBlobFiles returns an error if a blob file of db is missing or has the wrong size. Pebble checks only its
// tables when it opens, and panics when it needs a blob file that was missing then.
func CheckBlobFiles(db *pebble.DB, fs vfs.FS, dir string) (err error) {
	version := db.DebugCurrentVersion()
	pin, err := db.NewIter(nil) // keeps compactions from deleting the files of the current version
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pin.Close()) }()
	if db.DebugCurrentVersion() != version {
		return CheckBlobFiles(db, fs, dir)
	}
	for file := range version.BlobFiles.All() {
		path := fs.PathJoin(dir, file.Physical.FileNum.String()+blobSuffix)
		info, err := fs.Stat(path)
		if oserror.IsNotExist(err) { // not wrapped, because callers would take it for a missing data directory
			return fmt.Errorf("%s is missing", path)
		}
		if err != nil {
			return err
		}
		if uint64(info.Size()) != file.Physical.Size {
			return fmt.Errorf("%s has %d bytes, expected %d", path, info.Size(), file.Physical.Size)
		}
	}
	return nil
}
