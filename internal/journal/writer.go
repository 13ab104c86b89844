package journal

import (
	"errors"
	"io"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
)

const (
	// roundEvery is how often the writer looks at the buffers. It drains a stream that has flushBytes, or that it has
	// not drained for flushAge.
	roundEvery = 100 * time.Millisecond
	flushBytes = 32 << 10
	flushAge   = time.Second
	// burstSeconds is for how many seconds a stream can save up its write rate.
	burstSeconds = 4
	// writebackBytes is how much the writer leaves in the page cache before it starts the writeback.
	writebackBytes = 256 << 10
	// warnEvery limits how often a disk that keeps failing is logged.
	warnEvery = 10 * time.Minute
)

// writer is the state of the goroutine that changes the files. It changes the fields of Journal under its lock,
// and reads those that only it changes without.
type writer struct {
	*Journal
	began     time.Time // monotonic
	inherited int64     // the uptime of earlier processes
	boot      string
	number    uint64 // of the newest segment
	limit     int64  // the size limit that the disk allows now
	outputs   [streams]output
	records   []byte
	block     []byte

	dirty                                 bool // the state file is out of date
	checkedAt, listedAt, savedAt, erredAt time.Time
}

// output is the open segment of a stream, if there is one, and its write rate.
type output struct {
	segment   *segment
	file      io.WriteCloser
	openedAt  time.Time
	unwritten int // bytes since the last writeback

	allowance             int64 // bytes that the stream may still write; negative after a burst
	refilledAt, drainedAt time.Time
}

func newWriter(j *Journal) *writer {
	w := &writer{Journal: j, began: time.Now(), boot: bootID(), limit: j.cfg.MaxSize}
	for id := range streams {
		w.outputs[id] = output{allowance: burstSeconds * id.policy().rate, refilledAt: w.began, drainedAt: w.began}
	}
	return w
}

func (w *writer) run() {
	defer close(w.done)
	w.load()
	w.round(false)
	close(w.loaded)
	timer := time.NewTimer(tick.Until(roundEvery))
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			timer.Reset(tick.Until(roundEvery))
			w.round(false)
		case flushed := <-w.flushes:
			w.round(true)
			close(flushed)
		case <-w.stop:
			w.finish()
			return
		}
	}
}

// round does all periodic work. With flush it drains every stream that is not far above its write rate.
func (w *writer) round(flush bool) {
	if w.aborted.Load() {
		return
	}
	now := time.Now()
	w.uptime.Store(w.inherited + now.Sub(w.began).Milliseconds())
	if now.Sub(w.checkedAt) >= time.Second {
		w.checkedAt = now
		w.enforceLimits(now)
	}
	for id := range streams {
		if w.due(id, now, flush) {
			w.drain(id)
		}
	}
	if since := now.Sub(w.savedAt); since >= saveEvery || w.dirty && since >= saveChangesEvery {
		w.save(false)
	}
	written := w.now()
	w.mu.Lock()
	w.written = written
	w.mu.Unlock()
}

// due reports whether to drain a stream now. A stream above its write rate waits, so its buffers fill and
// Append drops records before it has encoded them.
func (w *writer) due(id stream, now time.Time, flush bool) bool {
	o, rate := &w.outputs[id], id.policy().rate
	o.allowance = min(o.allowance+int64(now.Sub(o.refilledAt).Seconds()*float64(rate)), burstSeconds*rate)
	o.refilledAt = now
	switch {
	case flush:
		return o.allowance > -burstSeconds*rate
	case o.allowance <= 0:
		return false
	case now.Sub(o.drainedAt) >= flushAge:
		return true
	}
	buffered := 0
	for i := range w.stripes {
		buffered += w.stripes[i].buffered(id)
	}
	return buffered >= flushBytes
}

// drain writes the buffered records of a stream.
func (w *writer) drain(id stream) {
	o := &w.outputs[id]
	o.drainedAt = time.Now()
	records := w.records[:0]
	for i := range w.stripes {
		var dropped uint64
		var since int64
		if records, dropped, since = w.stripes[i].drain(records, id, w.now()); dropped > 0 {
			w.lose(id.gap(GapOverload, since, w.now(), dropped))
		}
		// Large buffers are written one by one, which bounds the memory that the writer keeps.
		if len(records) >= flushBytes || i == stripes-1 {
			o.allowance -= int64(len(records))
			w.write(id, records)
			records = records[:0]
		}
	}
	w.records = records
}

// write stores records in blocks, and reports those that it cannot store as a gap.
func (w *writer) write(id stream, records []byte) {
	for len(records) > 0 && !w.aborted.Load() {
		head, count := splitRecords(records, blockTarget)
		records = records[len(head):]
		err := w.writeBlock(id, head)
		if err == nil {
			w.metrics.written.Add(float64(count))
			continue
		}
		cause := GapWriteError
		if errors.Is(err, errNoSpace) || errors.Is(err, syscall.ENOSPC) {
			cause = GapDiskFull
		}
		if !errors.Is(err, errNoSpace) {
			w.warn("cannot write the journal, so its records are dropped", err)
		}
		oldest, newest := timesOf(head)
		w.lose(id.gap(cause, oldest, newest, count))
	}
}

// timesOf returns the times of the oldest and the newest of some records.
func timesOf(records []byte) (oldest, newest int64) {
	var r Record
	for size := decodeRecord(records, &r); size > 0; size = decodeRecord(records, &r) {
		if records = records[size:]; oldest == 0 || r.At < oldest {
			oldest = r.At
		}
		newest = max(newest, r.At)
	}
	return oldest, newest
}

func (w *writer) writeBlock(id stream, records []byte) error {
	if w.limit == 0 {
		return errNoSpace
	}
	w.block = encodeBlock(w.block, records)
	w.trim(int64(len(w.block)) + w.segmentSize()/8 + 2*pageSize) // and the footer of a new segment
	o := &w.outputs[id]
	if o.segment == nil {
		if err := w.open(id); err != nil {
			return err
		}
	}
	g := o.segment
	if _, err := o.file.Write(w.block); err != nil {
		w.abandon(id)
		return err
	}
	w.mu.Lock()
	g.noteBlock(g.end, g.end+int64(len(w.block)), records)
	g.uptime = w.uptime.Load()
	w.mu.Unlock()
	if o.unwritten += len(w.block); o.unwritten >= writebackBytes {
		o.unwritten = 0
		startWriteback(o.file)
	}
	if g.end >= g.target {
		w.seal(id)
	}
	w.measure()
	return nil
}

// segmentSize is small enough that deleting a segment costs only a small part of the history.
func (w *writer) segmentSize() int64 { return min(max(w.limit/128, minSegment), maxSegment) }

func (w *writer) open(id stream) error {
	w.number++
	g := &segment{
		stream: id, number: w.number, size: int64(fileHeader), end: int64(fileHeader),
		target: w.segmentSize(), uptime: w.uptime.Load(),
	}
	file, err := w.cfg.create(w.path(g))
	if err != nil {
		return err
	}
	g.index = newIndex(g.target)
	o := &w.outputs[id]
	o.segment, o.file, o.openedAt = g, file, time.Now()
	w.mu.Lock()
	w.segments[id] = append(w.segments[id], g)
	w.mu.Unlock()
	if _, err = file.Write(append([]byte(fileMagic), formatVersion)); err != nil {
		w.abandon(id)
	}
	return err
}

// seal ends the open segment of a stream with its index and footer.
func (w *writer) seal(id stream) {
	o := &w.outputs[id]
	g := o.segment
	// From here until the footer is written, queries read the segment without an index.
	w.mu.Lock()
	x := g.index
	g.index = nil
	w.mu.Unlock()
	x = x.shrink()
	footer := g.footer(x)
	n, err := o.file.Write(footer)
	startWriteback(o.file)
	err = errors.Join(err, o.file.Close())
	o.segment, o.file = nil, nil
	w.mu.Lock()
	if g.size += int64(n); err == nil {
		g.pages = len(x)
	}
	w.mu.Unlock()
	if err != nil {
		w.warn("cannot write the index of a journal file, so queries are slower", err)
	}
}

// abandon closes the open segment of a stream without a footer. Its blocks stay readable, and the next start
// adds the index.
func (w *writer) abandon(id stream) {
	o := &w.outputs[id]
	g := o.segment
	_ = o.file.Close() // the file has failed already, or is about to be deleted
	o.segment, o.file = nil, nil
	w.mu.Lock()
	g.index = nil
	w.mu.Unlock()
	if len(g.chunks) == 0 {
		w.remove(g)
	}
}

// finish ends the writer's work, cleanly unless the journal was aborted.
func (w *writer) finish() {
	for id := range streams {
		if !w.aborted.Load() {
			w.drain(id)
		}
		switch {
		case w.outputs[id].segment == nil:
		case w.aborted.Load():
			_ = w.outputs[id].file.Close() // as if the process had died
		default:
			w.seal(id)
		}
	}
	if !w.aborted.Load() {
		w.save(true)
	}
}

// lose counts dropped records and notes their gap.
func (w *writer) lose(gap Gap) {
	w.metrics.dropped.WithLabelValues(string(gap.Cause)).Add(float64(gap.Count))
	w.note(gap)
}

func (w *writer) note(gap Gap) {
	w.mu.Lock()
	w.gaps = addGap(w.gaps, gap, maxStoredGaps)
	w.mu.Unlock()
	w.dirty = true
}

func (w *writer) warn(message string, err error) {
	if w.erredAt.IsZero() || time.Since(w.erredAt) >= warnEvery {
		w.erredAt = time.Now()
		w.cfg.Logger.Warn(message, zap.Error(err))
	}
}
