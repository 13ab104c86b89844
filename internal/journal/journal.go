package journal

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
)

// The defaults of a Config, and the range of its MaxSize.
const (
	DefaultMaxSize = 512 << 20
	DefaultMaxAge  = 7 * 24 * time.Hour
	MinSize        = 1 << 20
	MaxSize        = 16 << 30
)

const (
	// maxQueries is how many queries search at the same time. Further ones wait.
	maxQueries = 2
	// closeTimeout bounds how long a hung disk can delay the shutdown of a node.
	closeTimeout = 5 * time.Second
)

// Config configures a journal. Only Dir is required.
type Config struct {
	// Dir is the directory of the files. The journal creates it.
	Dir string
	// MaxSize limits the total size of the files, in bytes.
	MaxSize int64
	// MaxAge is how long the journal keeps records. Only the time during which it runs counts.
	MaxAge time.Duration
	// NoMessages turns message records off.
	NoMessages bool
	// NewNode means that the node has never run before, so the time before the journal is no gap.
	NewNode bool
	// DiskFree measures the free space of Dir's file system. The journal takes at most a quarter of the space
	// above Reserve. If DiskFree is nil, only MaxSize applies.
	DiskFree func() (int64, error)
	Reserve  int64

	Clock      func() time.Time
	Logger     *zap.Logger
	Registerer prometheus.Registerer

	// create creates a segment file. Tests replace it with a slow or failing disk.
	create func(path string) (io.WriteCloser, error)
}

// Journal is the history of one node. All methods are safe for concurrent use. A nil *Journal is a journal
// that is turned off.
type Journal struct {
	cfg     Config
	metrics *metrics
	started int64 // wall clock
	// uptime is how long the journal has run, summed over all processes, in milliseconds. The writer updates it.
	uptime atomic.Int64
	bytes  atomic.Int64

	flushes chan chan struct{} // asks the writer to drain the buffers, and then to close the inner channel
	queries chan struct{}      // has a token for each running query
	loaded  chan struct{}      // closed when the writer has read the directory
	stop    chan struct{}
	done    chan struct{}
	start   sync.Once
	end     sync.Once
	aborted atomic.Bool

	stripes [stripes]stripe

	mu       sync.Mutex
	segments [streams][]*segment // oldest first; only the last one can be open
	gaps     []Gap
	written  int64           // the wall clock when the writer last finished a round
	warned   map[uint64]bool // the segments whose damage was logged
}

// Open creates and starts a journal. It cannot fail: a journal that cannot use its directory logs a warning,
// reports a gap, and keeps trying.
func Open(cfg Config) *Journal {
	j := New(cfg)
	j.Start()
	return j
}

// New creates a journal that buffers records, and touches no file before Start.
func New(cfg Config) *Journal {
	cfg.MaxSize, cfg.MaxAge = cmp.Or(cfg.MaxSize, DefaultMaxSize), cmp.Or(cfg.MaxAge, DefaultMaxAge)
	if cfg.Clock == nil {
		cfg.Clock = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = zap.NewNop()
	}
	if cfg.create == nil {
		cfg.create = createFile
	}
	j := &Journal{
		cfg: cfg, metrics: newMetrics(cfg.Registerer), warned: map[uint64]bool{},
		flushes: make(chan chan struct{}), queries: make(chan struct{}, maxQueries),
		loaded: make(chan struct{}), stop: make(chan struct{}), done: make(chan struct{}),
	}
	j.started = j.now()
	j.written = j.started
	for i := range j.stripes {
		for id := range streams {
			j.stripes[i].buffers[id].limit = id.policy().buffer
		}
	}
	return j
}

// Start begins to write. The caller must ensure that no other journal uses the directory. Start does not wait
// for the disk.
func (j *Journal) Start() {
	if j != nil {
		j.start.Do(func() { go newWriter(j).run() })
	}
}

// Close writes the buffered records and stops the journal. Later records are discarded.
func (j *Journal) Close() {
	if j == nil {
		return
	}
	j.start.Do(func() { close(j.done) })
	j.end.Do(func() { close(j.stop) })
	timeout := time.NewTimer(closeTimeout)
	defer timeout.Stop()
	select {
	case <-j.done:
	case <-timeout.C:
		j.aborted.Store(true)
		j.cfg.Logger.Warn("the disk does not respond, so the newest journal records are lost", zap.String("dir", j.cfg.Dir))
	}
}

// Abort stops the journal as a crash would: it writes nothing more.
func (j *Journal) Abort() {
	if j != nil {
		j.aborted.Store(true)
		j.Close()
	}
}

// Bytes returns the size of the files, all of which the journal deletes when the disk fills.
func (j *Journal) Bytes() int64 {
	if j == nil {
		return 0
	}
	return j.bytes.Load()
}

// Remove deletes the files of a journal that is not running, and returns how many it deleted. It leaves other
// files alone.
func Remove(dir string) (deleted int) {
	entries, _ := os.ReadDir(dir) // without a directory there is nothing to delete
	for _, e := range entries {
		ours := isStateFile(e.Name()) || parseName(e.Name()) != nil
		if ours && e.Type().IsRegular() && os.Remove(filepath.Join(dir, e.Name())) == nil {
			deleted++
		}
	}
	return deleted
}

func (j *Journal) now() int64 { return j.cfg.Clock().UnixNano() }

func (j *Journal) path(g *segment) string { return filepath.Join(j.cfg.Dir, g.name()) }

func createFile(path string) (io.WriteCloser, error) {
	if err := makeDir(filepath.Dir(path)); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

// makeDir creates the journal's directory, but not its parent: a data directory that was deleted must not come
// back without its identity.
func makeDir(dir string) error {
	if err := os.Mkdir(dir, 0o750); err != nil && !os.IsExist(err) {
		return err
	}
	return nil
}
