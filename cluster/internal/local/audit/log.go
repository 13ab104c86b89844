package audit

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// maxText bounds the actor, the target and the subject of an entry.
	maxText = 1024
	// interval is how often a node pulls from another one, and writes the entries for which nobody waits.
	interval = 2 * time.Second
	// timeout bounds the wait for a disk or for another node.
	timeout = 2 * time.Second
)

// Caller sends a request to another node.
type Caller func(ctx context.Context, node string, question byte, body []byte) ([]byte, error)

// Log is a node's copy of the audit log. Its methods are safe for concurrent use.
type Log struct {
	node     *local.Node
	call     Caller
	control  func() *state.ControlView
	run      string // identifies this process
	file     file   // only Write uses it after Load
	wake     chan struct{}
	failures *prometheus.CounterVec

	mu sync.Mutex
	// mu guards the fields below.
	set      *set
	pulled   map[string]position // by node
	saved    uint64              // the position in set up to which the file is fsynced
	repaired bool                // the file is damaged, but the set no longer is
	writeErr error               // the result of the last write
	written  chan struct{}       // closed and replaced after each write
}

// New returns an empty log.
func New(node *local.Node, call Caller, control func() *state.ControlView) *Log {
	return &Log{
		node: node, call: call, control: control, run: rand.Text()[:8], file: file{fs: node.FS(), dir: node.Cfg.DataDir},
		wake: make(chan struct{}, 1), set: newSet(), pulled: map[string]position{}, written: make(chan struct{}),
		failures: newFailures(node.Cfg.Registerer),
	}
}

// Load reads the node's file. It must return before any other method is called.
func (l *Log) Load() error {
	if err := l.file.load(l.set); err != nil {
		return fmt.Errorf("read the audit log: %w", err)
	}
	l.saved = l.set.seq
	return nil
}

// Record adds an entry without waiting for a disk, and returns it as it is stored. An entry that has an ID
// replaces the one with that ID whose result is unknown.
func (l *Log) Record(e view.AuditEntry) view.AuditEntry {
	e.Class, e.Actor, e.Target, e.Subject = view.AuditClassOf(&e), clip(e.Actor), clip(e.Target), clip(e.Subject)
	e.Method = clip(e.Method) // it points into the request line, which can be long
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.ID == "" {
		// The ID follows all known ones, so a clock that is behind does not put a new entry below a cutoff.
		digits, _, _ := strings.Cut(l.set.newest, "-")
		last, _ := strconv.ParseInt((digits + "0000000000000000")[:16], 10, 64) // older versions count milliseconds
		e.ID = fmt.Sprintf("%016d-%s-%s", max(e.At.UnixMicro(), last+1), e.Node, l.run)
	}
	l.set.add(&e)
	return e
}

// clip removes the middle of a long text, because the end of a target names the tenant.
func clip(s string) string {
	if len(s) > maxText {
		const gap, tail = "...", 200
		s = s[:maxText-len(gap)-tail] + gap + s[len(s)-tail:]
	}
	return strings.Clone(strings.ToValidUTF8(s, "?"))
}

// List pulls from all nodes, and then lists the selected entries, newest first.
func (l *Log) List(ctx context.Context, q *view.Query) view.Page[view.AuditEntry] {
	permanent, ephemeral := l.others()
	missing := l.pullAll(ctx, append(permanent, ephemeral...))
	l.mu.Lock()
	defer l.mu.Unlock()
	if trouble := l.trouble(); trouble != "" {
		missing = append(missing, view.Unanswered{Node: l.node.NodeID, Reason: trouble})
	}
	page := l.set.page(q)
	page.Missing = missing
	return page
}

// trouble describes what is wrong with this node's copy, if anything. The caller holds mu.
func (l *Log) trouble() string {
	switch {
	case l.writeErr != nil:
		return "the node cannot write its audit file: " + l.writeErr.Error()
	case l.set.damaged:
		return errDamaged.Error()
	}
	return ""
}

// Flush returns when this node has fsynced the entries that it has now.
func (l *Log) Flush(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	l.mu.Lock()
	want, saved, written := l.set.seq, l.saved, l.written
	l.mu.Unlock()
	var err error
	for saved < want && err == nil {
		select {
		case l.wake <- struct{}{}:
		default: // a wakeup is pending
		}
		select {
		case <-written:
		case <-ctx.Done():
			return ctx.Err()
		case <-l.node.Ctx.Done():
			return context.Cause(l.node.Ctx)
		}
		l.mu.Lock()
		saved, written, err = l.saved, l.written, l.writeErr
		l.mu.Unlock()
	}
	return err
}

// Write keeps the file up to date until the node stops. Entries that it fails to write stay in memory, and it
// retries them.
func (l *Log) Write() {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for failing := false; ; {
		select {
		case <-l.node.Ctx.Done():
		case <-l.wake:
		case <-tick.C:
		}
		if l.node.Ctx.Err() != nil {
			return
		}
		err := l.save()
		if err != nil && !failing {
			l.node.Log.Error("cannot write the audit log", zap.String("event", "audit.write_failed"), zap.Error(err))
		}
		if failing = err != nil; failing {
			l.failures.WithLabelValues(reasonWriteFailed).Inc()
		}
	}
}

func (l *Log) save() (err error) {
	lost := l.file.lost()
	l.mu.Lock()
	seq, write, repaired := l.saved, l.file.append, l.repaired
	if lost || repaired || l.file.oversized(l.set.bytes) {
		seq, write = 0, l.file.rewrite
	}
	var batches []batch
	for seq < l.set.seq {
		var b batch
		from := seq
		b, seq = l.set.since(from)
		maps.DeleteFunc(b.Cutoffs, func(_ string, c cutoff) bool { return c.seq < from }) // the file has them
		batches = append(batches, b)
	}
	l.mu.Unlock()
	if len(batches) > 0 || repaired {
		err = write(batches)
	}
	l.mu.Lock()
	if l.writeErr = err; err == nil {
		l.saved, l.repaired = seq, l.repaired && !repaired
	}
	written := l.written
	l.written = make(chan struct{})
	l.mu.Unlock()
	close(written)
	return err
}

// Append adds an entry to the log of a node that is not running. The caller has locked its data directory.
// The other nodes pull the entry after the node has started.
func Append(node *local.Node, e view.AuditEntry) error {
	l := New(node, nil, nil)
	if err := l.Load(); err != nil {
		return err
	}
	l.Record(e)
	return l.save()
}
