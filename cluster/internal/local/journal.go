package local

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
)

// JournalConfig configures the history of clients and messages on a node's disk. The zero value turns it off.
type JournalConfig struct {
	// Enabled turns the journal on. If it is false, the node deletes the files of an earlier journal.
	Enabled bool
	// Messages adds the records of messages to those of clients and events.
	Messages bool
	// MaxSize limits the files, in bytes. Default 512 MiB.
	MaxSize int64
	// MaxAge is how long records are kept, not counting the time that the node is stopped. Default 7 days.
	MaxAge time.Duration
}

// DefaultJournal returns the configuration of a journal that is on, with message records.
func DefaultJournal() JournalConfig {
	return JournalConfig{Enabled: true, Messages: true, MaxSize: journal.DefaultMaxSize, MaxAge: journal.DefaultMaxAge}
}

// Problems describes the invalid values of a journal that is on.
func (c JournalConfig) Problems() (problems []string) {
	if !c.Enabled {
		return nil
	}
	const hint = "to turn the journal off, set journal.enabled to false"
	if c.MaxSize < journal.MinSize || c.MaxSize > journal.MaxSize {
		problems = append(problems, fmt.Sprintf("journal.max_size is %d bytes: it must be 1MiB to 16GiB; %s", c.MaxSize, hint))
	}
	if c.MaxAge < time.Minute {
		problems = append(problems, fmt.Sprintf("journal.max_age is %v: it must be at least 1m; %s", c.MaxAge, hint))
	}
	return problems
}

func (l *Node) journalDir() string { return filepath.Join(l.Cfg.DataDir, "journal") }

// NewJournal sets l.Journal if the journal is on. It buffers records until StartJournal. If the disk is too
// full for the node to start, it first deletes the old files.
func (l *Node) NewJournal() {
	if freed := journal.Evict(l.journalDir(), l.fileSystemFree, l.Cfg.Clock); freed > 0 {
		l.Log.Warn("the disk is full: deleted the journal so that the node can start", zap.Int64("bytes", freed))
	}
	c, least := l.Cfg.Journal, l.Cfg.Limits.DiskFreeMin
	if !c.Enabled {
		return
	}
	_, err := os.Stat(filepath.Join(l.Cfg.DataDir, "node.json")) // the first start saves it later
	l.Journal = journal.New(journal.Config{
		Dir: l.journalDir(), MaxSize: c.MaxSize, MaxAge: c.MaxAge, NoMessages: !c.Messages, NewNode: os.IsNotExist(err),
		// The journal is gone before the node considers its disk tight, a quarter above disk_free_min.
		DiskFree: l.journalDiskFree, Reserve: least + least/4,
		Clock: l.Cfg.Clock, Logger: l.Log, Registerer: l.Cfg.Registerer,
	})
}

// journalDiskFree returns the free space without the journal's files. If the embedding program measures the disk,
// the journal follows the last result, and causes no further calls.
func (l *Node) journalDiskFree() (int64, error) {
	if free := l.measured.Load(); free != nil {
		return *free, nil
	}
	return l.fileSystemFree()
}

// StartJournal lets the journal write, once the data directory is locked. If the journal is off, it deletes the
// old files, because nothing would expire them or free their space on a full disk.
func (l *Node) StartJournal() {
	if l.Journal != nil {
		l.Journal.Start()
	} else if deleted := journal.Remove(l.journalDir()); deleted > 0 {
		l.Log.Info("deleted the journal's files, because journal.enabled is false", zap.Int("files", deleted))
	}
}
