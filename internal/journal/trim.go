package journal

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"go.uber.org/zap"
)

const (
	// diskShare is the divisor of the space above the reserve that the journal may take.
	diskShare = 4
	// ageSlices is the divisor of MaxAge after which a segment is sealed, so that its records can expire.
	ageSlices = 8
	// maxSegments bounds the files, of which every restart leaves a few small ones.
	maxSegments = 8192
	// listEvery is how often the writer checks that its files still exist.
	listEvery = 5 * time.Second
)

// enforceLimits deletes the segments that are too old, or for which the disk has no space.
func (w *writer) enforceLimits(now time.Time) {
	if now.Sub(w.listedAt) >= listEvery {
		w.listedAt = now
		w.forgetDeleted()
	}
	w.followDisk()
	for id := range streams {
		if o := &w.outputs[id]; o.segment != nil && now.Sub(o.openedAt) >= w.cfg.MaxAge/ageSlices {
			w.seal(id)
		}
		for len(w.segments[id]) > 0 && w.uptime.Load()-w.segments[id][0].uptime > w.cfg.MaxAge.Milliseconds() {
			w.discard(w.segments[id][0], GapTrimmed)
		}
	}
	w.trim(0)
	w.measure()
}

// forgetDeleted drops the segments whose files somebody else has deleted, for example to free disk space.
// Otherwise the writer would append to files that no query can open, and the node would count the space twice.
func (w *writer) forgetDeleted() {
	entries, err := os.ReadDir(w.cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return // writing reports a directory that cannot be used
	}
	exists := make(map[string]bool, len(entries))
	for _, e := range entries {
		exists[e.Name()] = true
	}
	deleted := 0
	for id := range streams {
		for _, g := range slices.Clone(w.segments[id]) {
			if !exists[g.name()] {
				w.discard(g, GapDamaged)
				deleted++
			}
		}
	}
	if deleted > 0 {
		w.cfg.Logger.Warn("another process deleted journal files, so their records are missing",
			zap.Int("files", deleted), zap.String("dir", w.cfg.Dir))
	}
}

// followDisk lowers the size limit as the disk fills, and raises it when there is space again. The journal's
// own files count as free space, so deleting them does not change the limit.
func (w *writer) followDisk() {
	limit := w.cfg.MaxSize
	if w.cfg.DiskFree != nil {
		if free, err := w.cfg.DiskFree(); err == nil {
			limit = min(limit, (min(free, 1<<62)+w.bytes.Load()-w.cfg.Reserve)/diskShare)
		}
	}
	// Resuming takes twice the space of pausing, so that the journal does not flap.
	if limit < MinSize/2 || w.limit == 0 && limit < MinSize {
		limit = 0
	}
	switch {
	case limit == 0 && w.limit != 0:
		w.cfg.Logger.Warn("disk space is low: the journal deletes its files and records nothing", zap.String("dir", w.cfg.Dir))
	case limit != 0 && w.limit == 0:
		w.cfg.Logger.Info("disk space is available again: the journal resumes", zap.String("dir", w.cfg.Dir))
	}
	w.limit = limit
	w.metrics.limit.Set(float64(limit))
}

// trim deletes segments until need more bytes fit. It takes them from the stream that is furthest above its
// share, so a stream within its share loses nothing.
func (w *writer) trim(need int64) {
	cause := GapTrimmed
	if w.limit < w.cfg.MaxSize {
		cause = GapDiskFull
	}
	var used [streams]int64
	var total int64
	files := 0
	for id, list := range &w.segments {
		for _, g := range list {
			used[id] += g.charge()
		}
		total, files = total+used[id], files+len(list)
	}
	for ; files > 0 && (total+need > w.limit || files >= maxSegments); files-- {
		victim, worst := stream(0), int64(-1)
		for id := range streams {
			if excess := used[id] / id.policy().share; len(w.segments[id]) > 0 && excess > worst {
				victim, worst = id, excess
			}
		}
		freed := w.segments[victim][0].charge()
		used[victim], total = used[victim]-freed, total-freed
		w.discard(w.segments[victim][0], cause)
	}
}

// discard deletes a segment, and notes its records as a gap.
func (w *writer) discard(g *segment, cause GapCause) {
	id := g.stream
	if len(g.chunks) > 0 {
		w.forgetFuture()
		oldest, newest := g.span()
		w.note(id.gap(cause, oldest, newest, 0))
	}
	if o := &w.outputs[id]; o.segment == g {
		_ = o.file.Close() // the file is deleted
		o.segment, o.file = nil, nil
	}
	w.remove(g)
}

// forgetFuture ends the gaps of trimmed records now. Otherwise one record from a time when the clock was far
// ahead would make every later query report a gap.
func (w *writer) forgetFuture() {
	now := w.now()
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.gaps {
		if g := &w.gaps[i]; g.Cause == GapTrimmed {
			g.From, g.To = min(g.From, now), min(g.To, now)
		}
	}
}

// remove forgets a segment and deletes its file. A file that cannot be deleted is tried again at the next start.
func (w *writer) remove(g *segment) {
	w.mu.Lock()
	w.segments[g.stream] = slices.DeleteFunc(w.segments[g.stream], func(other *segment) bool { return other == g })
	delete(w.warned, g.number)
	w.mu.Unlock()
	if err := os.Remove(w.path(g)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		w.warn("cannot delete a journal file", err)
	}
}

// measure publishes the size of the files.
func (w *writer) measure() {
	var total int64
	for _, list := range &w.segments {
		for _, g := range list {
			total += g.size
		}
	}
	w.bytes.Store(total)
	w.metrics.bytes.Set(float64(total))
}
