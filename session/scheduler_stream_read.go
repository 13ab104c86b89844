package session

import (
	"context"
	"errors"
	"slices"
	"time"
)

const (
	// streamPages is how many pages of streams a connection reads ahead. Overdue reads can add as many again.
	streamPages = 4
	// streamPageMessages limits a page, together with pullBytes.
	streamPageMessages = 256
	// streamReadOverdue is when a read stops counting toward streamPages, so that other partitions can be read.
	streamReadOverdue = 100 * time.Millisecond
)

// streamPartition is the progress of a reader in one partition.
type streamPartition struct {
	reader  *streamReader
	index   int
	next    streamPlace // the first message that was neither sent nor skipped
	page    StreamPage  // the rest of what was read
	bytes   int         // the memory of page
	busy    bool        // it waits for a read, is being read, or has a page
	woken   bool        // since its last read began
	told    uint64      // the part of next.gap that tellGapLocked has announced
	backoff time.Duration
	// endWait makes the backend forget the wake-up of the latest read. Only the goroutine of a read uses it.
	endWait context.CancelFunc
}

// wakePartitionLocked notes that a partition may have new messages.
func (sc *scheduler) wakePartitionLocked(p *streamPartition) {
	if p.woken = true; !p.busy && p.reader.ctx.Err() == nil {
		p.busy, sc.streams.due = true, append(sc.streams.due, p)
		sc.startReadsLocked()
	}
}

// startReadsLocked starts as many reads as there is space for pages.
func (sc *scheduler) startReadsLocked() {
	for s := sc.streams; len(s.due) > 0 && s.reading+len(s.ready) < sc.readAheadLocked() && !sc.life.isClosing(); s.reading++ {
		p, r := s.due[0], s.due[0].reader
		s.due, p.woken = slices.Delete(s.due, 0, 1), false
		sc.life.startLocked()
		go sc.readPartition(p, p.page.More, StreamQuery{
			Tenant: sc.params.ident.Tenant, Name: r.Name, ID: r.id, Partition: p.index, Partitions: len(r.partitions),
			From: p.next.StreamPosition, MaxMsgs: streamPageMessages,
		})
	}
}

// readAheadLocked returns how many pages the connection may have. While memory is scarce, it reads only what it can
// send at once.
func (sc *scheduler) readAheadLocked() int {
	switch {
	case !sc.memory.scarce():
		return streamPages
	case sc.streams.waiting || sc.streams.held || sc.outboxSpaceLocked() <= 0 || sc.sender.win.Free() == 0:
		return 0
	}
	return 1
}

// readStream reads a page within the memory budget. Only one read of a connection waits for memory.
func (sc *scheduler) readStream(p *streamPartition, q StreamQuery) (StreamPage, grant, error) {
	waits := false
	mayWait := func() bool {
		sc.mu.Lock()
		defer sc.mu.Unlock()
		waits, sc.streams.waiting = !sc.streams.waiting, true
		return waits
	}
	defer func() {
		if waits {
			sc.mu.Lock()
			defer sc.mu.Unlock()
			sc.streams.waiting = false
		}
	}()
	return readPage(p.reader.ctx, sc, mayWait, func() (StreamPage, int, error) {
		q.MaxBytes = sc.pageLimit()
		page, err := sc.be.Streams.ReadStream(p.nextWait(), q, func() {
			sc.mu.Lock()
			defer sc.mu.Unlock()
			sc.wakePartitionLocked(p)
		})
		return page, deliveryBytes(page.Messages), err
	})
}

// nextWait returns the context of a read. It cancels that of the previous one, which may still wait if it is being repeated.
func (p *streamPartition) nextWait() (ctx context.Context) {
	if p.endWait != nil {
		p.endWait()
	}
	ctx, p.endWait = context.WithCancel(p.reader.ctx)
	return ctx
}

// readPartition is the goroutine of one read. The pump does not read, because it would wait for a partition
// that is unavailable.
func (sc *scheduler) readPartition(p *streamPartition, behind bool, q StreamQuery) {
	defer sc.life.exited()
	defer sc.guard("stream")
	sc.pacer.pumps.Add(1)
	defer sc.pacer.pumps.Add(-1)
	if behind {
		sc.pacer.wait()
	}
	counted := 1
	release := func() {
		sc.mu.Lock()
		defer sc.mu.Unlock()
		sc.streams.reading -= counted
		counted = 0
		sc.startReadsLocked()
	}
	defer release()
	defer time.AfterFunc(streamReadOverdue, release).Stop()
	page, memory, err := sc.readStream(p, q)
	defer memory.release()
	if errors.Is(err, ErrNoStream) {
		sc.streamGone(p)
		return
	}
	sc.takePage(p, &page, err)
}

// takePage passes the result of a read to the pump, or arranges for another read.
func (sc *scheduler) takePage(p *streamPartition, page *StreamPage, err error) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	s := sc.streams
	switch {
	case p.reader.ctx.Err() != nil:
		return
	case err != nil || len(page.Messages) > 0 && len(s.ready) >= 2*streamPages:
		p.backoff = min(max(2*p.backoff, minRetryBackoff), maxRetryBackoff)
		time.AfterFunc(p.backoff, func() {
			sc.mu.Lock()
			defer sc.mu.Unlock()
			p.busy = false
			sc.wakePartitionLocked(p)
		})
		return
	case page.Gap > 0:
		p.next.gap += page.Gap
		sc.report.streamGap(p.reader.sub.Filter, page.Gap)
		sc.cursorMovedLocked()
	}
	p.reader.found = true
	if p.page, p.backoff = *page, 0; len(page.Messages) == 0 && p.next.gap <= p.told {
		sc.finishPageLocked(p)
		return
	}
	if p.next.StreamPosition = page.Next; len(page.Messages) > 0 {
		p.next.Offset = page.Messages[0].Seq
	}
	s.ready, p.bytes = append(s.ready, p), deliveryBytes(page.Messages)+len(page.Messages)*pagedBytes
	sc.settleLocked()
	sc.wantPumpLocked()
}

// finishPageLocked continues after the last message of a page.
func (sc *scheduler) finishPageLocked(p *streamPartition) {
	p.next.StreamPosition, p.page.Messages, p.busy = p.page.Next, nil, false
	if p.page.More || p.woken {
		sc.wakePartitionLocked(p)
	}
	sc.startReadsLocked()
}
