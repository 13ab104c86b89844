package store

import (
	"cmp"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/zap"
)

const (
	// logMemTable decides what an almost idle log takes: Pebble reserves a tenth more than that for each file
	// of its WAL from the beginning, and keeps up to seven of them, five to write into again.
	logMemTable   = 16 << 20
	stateMemTable = 16 << 20
	logBlockCache = 8 << 20
	// stateCacheTables is the size of the state's cache in memtables. Pebble charges two of them to the cache, which
	// leaves half of it for blocks.
	stateCacheTables = 4
	// logBlock is large because logs are read in sequence.
	logBlock = 64 << 10
	// stateFlushBlock applies to the flushes of the state, and thus to its blob files, which a drain reads in
	// sequence. A point read loads a whole block, so indexes and compacted tables use stateBlock.
	stateFlushBlock = 32 << 10
	stateBlock      = 4 << 10
	// flushFile is the size of a flushed table together with its blob file. Each file costs an fsync.
	flushFile = 8 << 20
	// logBaseLevel keeps the logs in one level of tables. A log only grows at its end, so each further level
	// would copy its entries once more before a snapshot deletes them.
	logBaseLevel = 4 << 30
	// WriteBatchBytes is where a large write is cut into several batches, below the size at which
	// Pebble turns a batch into a flushable of its own: half a memtable of the default size.
	WriteBatchBytes = 4 << 20
)

// Sizes opens the databases with a given amount of memory. The zero value has the default sizes.
type Sizes struct {
	// MemTable is the size of each memtable in bytes. The block cache of the state grows with it.
	MemTable int
}

// OpenLogDB is Sizes.OpenLogDB with the default sizes.
func OpenLogDB(fs vfs.FS, dir string, syncInterval time.Duration, files int, tables *LogTables,
	fst *FailStop, lg *zap.Logger,
) (*pebble.DB, error) {
	return Sizes{}.OpenLogDB(fs, dir, syncInterval, files, tables, fst, lg)
}

// OpenState is Sizes.OpenState with the default sizes.
func OpenState(fs vfs.FS, dir string, files int, fst *FailStop, wd *Watchdog, lg *zap.Logger) (*StateDB, error) {
	return Sizes{}.OpenState(fs, dir, files, fst, wd, lg)
}

// OpenLogDB opens the log that all groups share. The WAL is on; its sync chunks let a reader tell a
// torn tail from corruption. The log pauses for syncInterval after each fsync, unless the disk is slow.
func (z Sizes) OpenLogDB(fs vfs.FS, dir string, syncInterval time.Duration, files int, tables *LogTables,
	fst *FailStop, lg *zap.Logger,
) (*pebble.DB, error) {
	o := BaseOptions(fs, fst, lg.Named("log"))
	o.MaxOpenFiles = files
	o.MemTableSize = uint64(cmp.Or(z.MemTable, logMemTable))
	o.CacheSize = logBlockCache
	o.Levels[0].BlockSize = logBlock
	o.LBaseMaxBytes = logBaseLevel
	o.Experimental.SpanPolicyFunc = tables.end
	if syncInterval > 0 {
		o.WALMinSyncInterval = func() time.Duration { return syncPause(fs, syncInterval) }
	}
	db, err := (&blobPolicy{fst: fst}).open(dir, o)
	if err != nil {
		return nil, fmt.Errorf("open log database: %w", err)
	}
	return db, nil
}

// syncPause returns the pause after an fsync of the WAL. The pause bounds the rate of fsyncs. A disk whose fsync
// takes twice as long bounds that rate by itself, and there the pause would only add to every commit.
func syncPause(fs vfs.FS, interval time.Duration) time.Duration {
	if timed, ok := fs.(*DeadFS); ok && time.Duration(timed.lastWALSync.Load()) >= 2*interval {
		return 0
	}
	return interval
}

// OpenState opens the state database. It has no WAL: the Raft logs are its redo log.
func (z Sizes) OpenState(fs vfs.FS, dir string, files int, fst *FailStop, wd *Watchdog,
	lg *zap.Logger,
) (*StateDB, error) {
	s := NewStateDB(nil, fst, wd)
	o := BaseOptions(fs, fst, lg.Named("state"))
	o.MaxOpenFiles = files
	o.MemTableSize = uint64(cmp.Or(z.MemTable, stateMemTable))
	o.CacheSize = stateCacheTables * int64(o.MemTableSize)
	o.DisableWAL = true
	o.L0CompactionThreshold = 8 // every flush spans all groups, so each compaction rewrites the keys of the whole next level
	o.Levels[0].BlockSize, o.Levels[0].IndexBlockSize = stateFlushBlock, stateBlock
	o.Levels[1].BlockSize = stateBlock // the lower levels inherit it
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	var err error
	if s.DB, err = s.blobs.open(dir, o); err != nil {
		return nil, fmt.Errorf("open state database: %w", err)
	}
	return s, nil
}

// BaseOptions are the options of both databases.
func BaseOptions(fs vfs.FS, fst *FailStop, lg *zap.Logger) *pebble.Options {
	o := &pebble.Options{
		FS:                          blobFS{FS: fs, fst: fst},
		FormatMajorVersion:          pebble.FormatTableFormatV6, // until EnableBlobFiles
		MemTableStopWritesThreshold: 4,
		L0CompactionThreshold:       4,
		L0StopWritesThreshold:       1000,
		CompactionConcurrencyRange:  func() (lower, upper int) { return 1, 2 },
		Logger:                      pebbleLogger{lg: lg.Sugar(), fst: fst},
	}
	o.Experimental.CompactionScheduler = newCompactionScheduler()
	o.TargetFileSizes[0] = flushFile
	o.TargetFileSizes[1] = 4 << 20 // the default, which keeps the steps of a compaction small on a full disk
	o.EventListener = &pebble.EventListener{
		BackgroundError: func(err error) { fst.Fail(fmt.Errorf("database background task: %w", err)) },
		DataCorruption: func(info pebble.DataCorruptionInfo) {
			fst.Fail(fmt.Errorf("%w: %s: %w", ErrCorrupt, info.Path, info.Details))
		},
		WriteStallBegin: func(info pebble.WriteStallBeginInfo) {
			lg.Warn("database writes are stalled", zap.String("event", "raft.slow_fsync"), zap.String("reason", info.Reason))
		},
	}
	return o
}

// pebbleLogger drops Pebble's chatter and turns its fatal errors into a fail-stop. Pebble expects
// Fatalf not to return; where it does (a test's Fatal), callers check failStop after each call.
type pebbleLogger struct {
	lg  *zap.SugaredLogger
	fst *FailStop
}

func (l pebbleLogger) Infof(string, ...any)              {}
func (l pebbleLogger) Errorf(format string, args ...any) { l.lg.Errorf(format, args...) }
func (l pebbleLogger) Fatalf(format string, args ...any) { l.fst.Fail(fmt.Errorf(format, args...)) }
