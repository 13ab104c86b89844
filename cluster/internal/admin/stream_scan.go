package admin

import (
	"context"
	"encoding/base64"
	"math"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/stream"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// A page ends early once it has scanPageBytes, or once scanReads reads have not filled it.
	scanPageBytes, scanReads = 4 << 20, 512
	// scanMessages and scanBytes are the size of one read.
	scanMessages, scanBytes = 256, 128 << 10
	// scanSkew is the minute of state.StreamView.SortedFrom, in ms.
	scanSkew = 60_000
)

// streamScan merges the partitions of a stream by publish time, for one page of a list.
type streamScan struct {
	reader   *stream.Reader
	parts    []scannedPartition
	from, to int64 // unix ms
	reads    int
}

type scannedPartition struct {
	state.StreamView
	next  state.StreamPosition
	gap   uint64 // messages lost to retention that no item has reported yet
	page  state.StreamPage
	ended bool
}

// openScan starts at the beginning of a range, or at the position that an earlier page has returned.
func (ad *Admin) openScan(ctx context.Context, views []state.StreamView, r view.TimeRange, after string) (_ *streamScan, err error) {
	s := &streamScan{reader: ad.gateway.Streams(), to: math.MaxInt64}
	const roundUp = 999_999 // ns
	if !r.From.IsZero() {
		s.from = r.From.Add(roundUp).UnixMilli()
	}
	if !r.To.IsZero() {
		s.to = r.To.Add(roundUp).UnixMilli()
	}
	s.parts, err = stream.Gather(len(views), func(i int) (p scannedPartition, err error) {
		if p.StreamView = views[i]; after == "" && s.from > 0 {
			p.next, err = s.reader.Seek(ctx, p.StreamRef, s.from)
		}
		return p, err
	})
	if err != nil || after == "" {
		return s, err
	}
	raw, err := base64.RawURLEncoding.DecodeString(after)
	d := wire.Dec{B: raw}
	id := d.Uint()
	for i := range s.parts {
		s.parts[i].next, s.parts[i].gap = state.StreamPosition{Timeline: uint32(d.Uint()), Offset: d.Uint()}, d.Uint()
	}
	if err != nil || d.Err() != nil || id != views[0].ID {
		return nil, view.Refuse(view.CodeInvalid, "the cursor does not belong to this list: start again without it")
	}
	return s, nil
}

func (s *streamScan) position() string {
	b := wire.Uint(nil, s.parts[0].ID)
	for i := range s.parts {
		p := &s.parts[i]
		b = wire.Uint(wire.Uint(wire.Uint(b, uint64(p.next.Timeline)), p.next.Offset), p.gap)
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// run offers the messages of the range to take, until that has taken limit of them. It returns the position of the
// next page, or "" at the end.
func (s *streamScan) run(ctx context.Context, limit int, take func(*scannedPartition, *state.Delivery) (bool, error)) (string, error) {
	for items, size := 0, 0; ; {
		p, err := s.oldest(ctx)
		if err != nil || p == nil {
			return "", err
		}
		if items >= max(1, limit) || size >= scanPageBytes || s.reads >= scanReads {
			return s.position(), nil
		}
		d := &p.page.Messages[0]
		p.page.Messages, p.next.Offset = p.page.Messages[1:], d.Seq+1
		if d.Msg.PublishedAt < s.from || d.Msg.PublishedAt >= s.to {
			continue
		}
		taken, err := take(p, d)
		if err != nil {
			return "", err
		}
		if taken {
			items, size, p.gap = items+1, size+d.Msg.Size()+int(min(d.Msg.Body.Size, scanPageBytes)), 0
		}
	}
}

// oldest returns the partition whose next message is the oldest, or nil if none has one that can be in the range.
func (s *streamScan) oldest(ctx context.Context) (best *scannedPartition, err error) {
	for i := range s.parts {
		p := &s.parts[i]
		for len(p.page.Messages) == 0 && !p.ended {
			s.reads++
			if p.page, err = s.reader.ReadLeader(ctx, p.StreamRef, p.next, scanMessages, scanBytes); err != nil {
				return nil, err
			}
			p.next, p.gap, p.ended = p.page.Next, p.gap+p.page.Gap, !p.page.More
		}
		if len(p.page.Messages) == 0 {
			continue
		}
		d := &p.page.Messages[0]
		p.next.Offset = d.Seq
		past := d.Seq >= p.SortedFrom && d.Msg.PublishedAt-scanSkew >= s.to
		if !past && (best == nil || d.Msg.PublishedAt < best.page.Messages[0].Msg.PublishedAt) {
			best = p
		}
	}
	return best, nil
}
