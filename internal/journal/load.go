package journal

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"
)

const (
	// crashTail bounds the records that a process loses when it crashes: those that it buffered. After a power
	// loss, those in the page cache are gone too, which Linux writes after 30 to 35 s.
	crashTail     = int64(2 * flushAge)
	powerLossTail = int64(40 * time.Second)
	// overlap bounds how far consecutive segments of a stream overlap in time: the writer drains the stripes one
	// after the other, and a stream above its write rate waits several seconds for that.
	overlap = int64(20 * time.Second)
)

// loss is what is wrong with a file.
type loss struct {
	segment *segment
	err     error
	// torn reports that only the end of the file is missing, as after a crash.
	torn bool
}

// load reads the directory, repairs what a crash has left, and notes the gaps since the previous process.
func (w *writer) load() {
	previous, stateErr := readState(w.cfg.Dir)
	if stateErr == nil {
		w.inherited = previous.Uptime
		for _, gap := range previous.Gaps {
			w.note(gap)
		}
	}
	found := w.list()
	var losses []loss
	for _, g := range found {
		if err := w.openSealed(g); err != nil {
			losses = append(losses, loss{segment: g, err: err})
		}
		w.inherited = max(w.inherited, g.uptime)
	}
	for i := range losses {
		l := &losses[i]
		l.segment.uptime = w.inherited
		if errors.Is(l.err, errDamaged) && !w.aborted.Load() {
			l.torn = w.repair(l.segment)
		}
	}
	w.mu.Lock()
	for _, g := range found {
		w.segments[g.stream] = append(w.segments[g.stream], g)
	}
	w.mu.Unlock()

	switch {
	case stateErr == nil:
		w.noteDowntime(previous)
	case len(found) == 0 && errors.Is(stateErr, fs.ErrNotExist):
		if !w.cfg.NewNode {
			w.note(Gap{To: w.started, Cause: GapNotRunning, Kinds: allKinds, NoJournal: true})
		}
	default:
		w.cfg.Logger.Warn("cannot read the journal's state file, so its earlier gaps are unknown", zap.Error(stateErr))
		w.note(Gap{To: w.started, Cause: GapDamaged, Kinds: allKinds})
	}
	w.noteLosses(losses, stateErr != nil || !previous.Closed)
	w.measure()
}

// list returns the segments in the directory, those of each stream oldest first.
func (w *writer) list() (found []*segment) {
	entries, _ := os.ReadDir(w.cfg.Dir) // writing reports a directory that cannot be used
	var foreign []string
	for _, e := range entries {
		g := parseName(e.Name())
		if g != nil {
			w.number = max(w.number, g.number)
		}
		switch {
		case g != nil && e.Type().IsRegular():
			found = append(found, g)
		case !isStateFile(e.Name()):
			foreign = append(foreign, e.Name())
		}
	}
	if len(foreign) > 0 {
		w.cfg.Logger.Warn("ignoring files in the journal's directory that are not journal files",
			zap.Int("count", len(foreign)), zap.String("first", filepath.Join(w.cfg.Dir, foreign[0])))
	}
	return found
}

func (w *writer) openSealed(g *segment) error {
	f, err := os.Open(w.path(g))
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	g.size = info.Size()
	return g.readFooter(f)
}

// repair indexes the valid blocks of a file that has no valid footer, and seals it after the last of them. It
// reports whether the blocks were contiguous.
func (w *writer) repair(g *segment) (contiguous bool) {
	b, err := readAtMost(w.path(g), maxSegment+2*maxBlock)
	if err != nil {
		return false
	}
	size := g.size
	g.end, g.target, contiguous = int64(fileHeader), int64(len(b)), true
	g.index = newIndex(g.target)
	eachBlock(b, make([]byte, maxBlock), func(offset, end int, records []byte) {
		contiguous = contiguous && int64(offset) == g.end
		g.noteBlock(int64(offset), int64(end), records)
	})
	x := g.index.shrink()
	g.index, g.size = nil, size
	if len(g.chunks) == 0 {
		// A crash can leave a new file empty, filled with zeros, or with only its header.
		return len(b) == 0 || b[0] == 0 || bytes.HasPrefix(b, []byte(fileMagic))
	}
	footer := g.footer(x)
	if err := replaceTail(w.path(g), g.end, footer); err != nil {
		w.warn("cannot write the index of a journal file, so queries are slower", err)
		return contiguous
	}
	g.size, g.pages = g.end+int64(len(footer)), len(x)
	return contiguous
}

func replaceTail(path string, offset int64, tail []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if err = f.Truncate(offset); err == nil {
		_, err = f.WriteAt(tail, offset)
	}
	return errors.Join(err, f.Close())
}

// noteDowntime notes the gap between the previous process and this one.
func (w *writer) noteDowntime(previous *state) {
	gap := Gap{From: previous.Saved, To: w.started, Cause: GapNotRunning, Kinds: allKinds}
	if !previous.Closed {
		alive := previous.Saved
		for _, list := range &w.segments {
			if len(list) > 0 {
				// A record from far beyond the last save has a wrong time, and proves nothing.
				if _, newest := list[len(list)-1].span(); newest <= previous.Saved+int64(2*saveEvery) {
					alive = max(alive, newest)
				}
			}
		}
		tail := powerLossTail
		if w.boot != "" && w.boot == previous.Boot {
			tail = crashTail
		}
		gap.From, gap.Cause = max(alive-tail, min(previous.Started, alive)), GapCrash
	}
	gap.From, gap.To = min(gap.From, gap.To), max(gap.From, gap.To) // the clock may have stepped back
	w.note(gap)
}

// noteLosses reports the damaged files, and deletes those of which nothing is left. After a crash it is normal
// that the last segment of a stream is torn.
func (w *writer) noteLosses(losses []loss, crashed bool) {
	for _, l := range losses {
		g, list := l.segment, w.segments[l.segment.stream]
		later := func(other *segment) bool { return other.number > g.number && len(other.chunks) > 0 }
		if l.torn && crashed && !slices.ContainsFunc(list, later) {
			continue
		}
		// The missing records lie between those of the neighbors.
		from, to := int64(0), w.started
		for _, other := range list {
			oldest, newest := other.span()
			if len(other.chunks) == 0 {
				continue
			}
			if other.number > g.number {
				to = min(oldest+overlap, max(oldest, w.started))
				break
			}
			if other != g || l.torn {
				from = newest - overlap
			}
		}
		w.note(g.stream.gap(GapDamaged, min(from, to), max(from, to), 0))
		w.reportDamage(g, l.err)
	}
	for _, l := range losses {
		if len(l.segment.chunks) == 0 && errors.Is(l.err, errDamaged) && !w.aborted.Load() {
			w.remove(l.segment)
		}
	}
}

// reportDamage logs and counts a damaged file, once.
func (j *Journal) reportDamage(g *segment, err error) {
	j.mu.Lock()
	known := j.warned[g.number]
	j.warned[g.number] = true
	j.mu.Unlock()
	if !known {
		j.metrics.damaged.Inc()
		j.cfg.Logger.Warn("skipping the unreadable part of a journal file", zap.String("file", j.path(g)), zap.Error(err))
	}
}
