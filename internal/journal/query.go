package journal

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"time"
)

// flushTimeout is how long a query waits for the writer to drain the buffers.
const flushTimeout = 500 * time.Millisecond

// search is one running query.
type search struct {
	*Journal
	filter  *filter
	results results
	missing []Gap // what this query could not read

	file    *os.File
	current *source // whose file is open
	data    []byte
	scratch []byte
	page    page
}

// source is a segment as it was when the query began.
type source struct {
	segment
	live       *segment
	candidates uint64 // a bit for each chunk that may have a match
	indexed    bool   // candidates is final
}

// step is a chunk to read. first is the time of its first record in the order of the query.
type step struct {
	source *source
	chunk  int
	first  int64
}

// Query returns a page of the records that q selects, including those that were still buffered. If the deadline
// of ctx passes, it returns what it has found, and a cursor from which to continue.
func (j *Journal) Query(ctx context.Context, q Query) (Page, error) {
	f, err := newFilter(q)
	if err != nil {
		return Page{}, err
	}
	if j == nil {
		off := Gap{To: time.Now().UnixNano(), Cause: GapDisabled, Kinds: allKinds}
		return Page{Gaps: gapsFor(&q, []Gap{off})}, nil
	}
	if err := j.admit(ctx); errors.Is(err, context.DeadlineExceeded) {
		return Page{More: true, Next: q.After, TimedOut: true}, nil
	} else if err != nil {
		return Page{}, err
	}
	defer func() { <-j.queries }()
	s := &search{Journal: j, filter: f, scratch: make([]byte, maxBlock)}
	s.results = results{descending: q.Descending, limit: min(cmp.Or(max(q.Limit, 0), DefaultLimit), MaxLimit)}
	defer s.closeFile()
	s.flush(ctx)
	result, err := s.run(ctx)
	if err != nil {
		return Page{}, err
	}
	// The gaps come last, so that they cover the segments that were deleted during the search.
	result.Gaps = gapsFor(&q, append(j.knownGaps(), s.missing...))
	return result, nil
}

// admit waits until the files are known and the query may run. It prefers that to an expired deadline.
func (j *Journal) admit(ctx context.Context) error {
	select {
	case <-j.stop:
		return ErrClosed
	default:
	}
	select {
	case <-j.loaded:
	default:
		select {
		case <-j.loaded:
		case <-j.stop:
			return ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	select {
	case j.queries <- struct{}{}:
		return nil
	default:
	}
	select {
	case j.queries <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// flush has the writer drain the buffers. If the disk is too slow for that, the newest records are a gap.
func (s *search) flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	flushed := make(chan struct{})
	select {
	case s.flushes <- flushed:
		select {
		case <-flushed:
			return
		case <-ctx.Done():
		}
	case <-s.stop:
	case <-ctx.Done():
	}
	now := s.now()
	s.mu.Lock()
	from := max(s.written-int64(flushAge), s.started)
	s.mu.Unlock()
	s.missing = append(s.missing, Gap{From: min(from, now), To: now, Cause: GapOverload, Kinds: allKinds})
}

// run reads the chunks in the order of their first records. Before each chunk, the results are therefore
// complete up to that chunk's first record, even though chunks overlap in time.
func (s *search) run(ctx context.Context) (Page, error) {
	steps, p, f := s.plan(), &s.results, s.filter
	for i, st := range steps {
		reached := p.justBefore(st.first)
		if !p.wants(reached) {
			break
		}
		if err := ctx.Err(); errors.Is(err, context.Canceled) {
			return Page{}, err
		} else if err != nil && i > 0 && st.first != steps[0].first && s.advances(reached) {
			records := slices.DeleteFunc(p.sorted(), func(r Record) bool { return !p.precedes(r.Cursor(), reached) })
			return Page{Records: records, More: true, Next: reached, TimedOut: true}, nil
		}
		if len(f.keys) > 0 && !st.source.indexed {
			s.readIndex(st.source)
		}
		if st.source.candidates&(1<<st.chunk) != 0 {
			s.readChunk(st.source, st.chunk)
		}
	}
	result := Page{Records: p.sorted(), More: p.full}
	if result.More {
		result.Next = result.Records[len(result.Records)-1].Cursor()
	}
	return result, nil
}

// advances reports whether a position is past the start of the query.
func (s *search) advances(c Cursor) bool {
	return s.filter.After == (Cursor{}) || s.results.precedes(s.filter.After, c)
}

// plan returns the chunks that overlap the query, in the order in which to read them.
func (s *search) plan() (steps []step) {
	for _, src := range s.sources() {
		for i := range src.chunks {
			if c := &src.chunks[i]; s.filter.overlaps(c) {
				st := step{src, i, max(c.oldest, s.filter.since)}
				if s.filter.Descending {
					st.first = min(c.newest, s.filter.until)
				}
				steps = append(steps, st)
			}
		}
	}
	slices.SortFunc(steps, func(a, b step) int { return cmp.Compare(a.first, b.first) })
	if s.filter.Descending {
		slices.Reverse(steps)
	}
	return steps
}

func (s *search) sources() (all []*source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, list := range &s.segments {
		for _, g := range list {
			src := &source{segment: *g, live: g, candidates: allChunks, indexed: g.pages == 0}
			if g.index != nil {
				src.chunks, src.index = slices.Clone(g.chunks), nil
				for _, key := range s.filter.keys {
					src.candidates &= g.index[pageOf(key, len(g.index))].chunks(key)
				}
			}
			all = append(all, src)
		}
	}
	return all
}

// readIndex narrows down the chunks of a sealed segment. If its index is damaged, all chunks are read.
func (s *search) readIndex(src *source) {
	src.indexed = true
	if s.openFile(src) != nil {
		return // readChunk reports it
	}
	for _, key := range s.filter.keys {
		if err := readPage(s.file, src.end+int64(pageOf(key, src.pages))*pageSize, &s.page); err != nil {
			s.reportDamage(&src.segment, err)
			return
		}
		src.candidates &= s.page.chunks(key)
	}
}

func (s *search) readChunk(src *source, n int) {
	c, end := &src.chunks[n], src.end
	if n+1 < len(src.chunks) {
		end = src.chunks[n+1].offset
	}
	err := s.openFile(src)
	if err == nil {
		s.data = slices.Grow(s.data[:0], int(end-c.offset))[:end-c.offset]
		var got int
		got, err = s.file.ReadAt(s.data, c.offset)
		intact := eachBlock(s.data[:got], s.scratch, func(offset, _ int, records []byte) {
			// The position of a record: 24 bits of its segment, 24 of its block's offset, and 16 for its place.
			s.readBlock(records, src.number<<40|uint64(c.offset+int64(offset))<<16)
		})
		if !intact {
			err = errDamaged
		}
	}
	if err == nil || s.deleted(src) {
		return
	}
	s.reportDamage(&src.segment, err)
	s.missing = addGap(s.missing, src.stream.gap(GapDamaged, c.oldest, c.newest, 0), maxPageGaps)
}

func (s *search) readBlock(records []byte, seq uint64) {
	if !bytes.Contains(records, s.filter.needle) {
		return
	}
	r := new(Record)
	for size := decodeRecord(records, r); size > 0; size = decodeRecord(records, r) {
		seq++
		records, r.Seq = records[size:], seq
		if at := r.Cursor(); s.results.wants(at) && s.advances(at) && s.filter.selects(r) {
			s.results.add(r)
		}
	}
}

// deleted reports whether the writer has deleted a segment since the query began.
func (s *search) deleted(src *source) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !slices.Contains(s.segments[src.stream], src.live)
}

func (s *search) openFile(src *source) (err error) {
	if s.current == src {
		return nil
	}
	s.closeFile()
	if s.file, err = os.Open(s.path(&src.segment)); err == nil {
		s.current = src
	}
	return err
}

func (s *search) closeFile() {
	if s.current != nil {
		_ = s.file.Close() // it was only read
		s.current = nil
	}
}
