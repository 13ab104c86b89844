package state

import (
	"bytes"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// rewindDrops bounds the messages that one command drops for a rewind. It exceeds a group's usual backlog.
const rewindDrops = 1 << 15

// feed makes a partition of a declared queue one of a consumer group, which gets its messages only from a stream.
// See cluster/internal/control/backfill/DESIGN.md.
type feed struct {
	start   command.GroupStart
	sources []FeedSource
	// dropBelow is not 0 while a rewind has yet to drop waiting messages below this number.
	dropBelow uint64
}

// FeedSource is the progress of a consumer group's partition in one partition of its stream.
type FeedSource struct {
	// Next is the first unread position.
	Next StreamPosition
	// Missed counts the messages before Next that retention removed unread, since the last rewind.
	Missed uint64
}

// groupStart returns what the partitions of a group tell each other. f may be nil.
func (f *feed) groupStart() *command.GroupStart {
	if f == nil {
		return nil
	}
	return &f.start
}

// sameStream reports whether a declaration names the stream of f, or both have none.
func (f *feed) sameStream(g *command.GroupStart) bool {
	return f == nil && g == nil || f != nil && g != nil && f.start.Stream == g.Stream
}

// startFeed makes a share a consumer group, unless g is nil or it is one already. The caller declares it.
func (sh *share) startFeed(s *Shard, g *command.GroupStart) {
	if g != nil && sh.feed == nil {
		s.touchRoute(sh.tenant, sh.route)
		sh.feed = newFeed(g)
	}
}

func newFeed(g *command.GroupStart) *feed {
	f := &feed{start: *g, sources: make([]FeedSource, len(g.Positions))}
	for i, p := range g.Positions {
		f.sources[i].Next = StreamPosition(p)
	}
	return f
}

// stopFeed lets a share get publishes again.
func (sh *share) stopFeed(s *Shard) {
	if sh.feed != nil {
		sh.wakeFeeder(s)
		s.touchRoute(sh.tenant, sh.route)
		sh.feed = nil
	}
}

// followFeed takes the start from a ShareOpen or a ShareAdopt. Both are repeated, so only a later start rewinds.
func (sh *share) followFeed(s *Shard, c *command.ShareMember) {
	switch fromHome := c.Event == command.ShareOpen; {
	case fromHome && c.Group == nil:
		sh.stopFeed(s)
	case c.Group == nil, !fromHome && sh.part.Count != c.Sub.Terms.Partitions:
	case sh.feed != nil && c.Group.Epoch > sh.feed.start.Epoch:
		sh.rewind(s, c.Group)
	case fromHome || sh.declared == nil:
		sh.startFeed(s, c.Group)
	}
}

func (s *Shard) applyRewind(c *command.Queue) command.ResultCode {
	sh := s.findShare(c.Tenant, c.Key)
	switch {
	case c.Group == nil || len(c.Group.Positions) == 0 || len(c.Group.Positions) > router.MaxPartitions:
		return command.Invalid
	case sh == nil || sh.part.Index > 0 || !sh.feed.sameStream(c.Group):
		return command.NoMatch
	case c.Group.Follows && c.Group.StreamID == sh.feed.start.StreamID:
		return command.OK
	}
	c.Group.Epoch = max(c.Group.Epoch, sh.feed.start.Epoch+1)
	sh.rewind(s, c.Group)
	return command.OK
}

// rewind moves a partition to a new start. Unless the group only follows its stream, it drops the waiting jobs, and
// forgets the IDs, because deduplication would swallow the replay.
func (sh *share) rewind(s *Shard, g *command.GroupStart) {
	dropBelow := sh.feed.dropBelow
	if !g.Follows {
		dropBelow = sh.box.next
		sh.forgetIDs(s)
	}
	sh.feed = newFeed(g)
	sh.feed.dropBelow = dropBelow
	sh.dropRewound(s)
	sh.tellOthers(s, sh.part.Count, command.ShareOpen)
	sh.schedule(s)
	sh.markDirty(s)
	sh.assign(s)
}

// dropRewound drops messages that waited at the last rewind. They count as removed by an operator.
func (sh *share) dropRewound(s *Shard) {
	for n := 0; sh.feed.dropBelow != 0 && n < rewindDrops && s.fatal == nil; n++ {
		num, ok := sh.longestWaiting(s)
		if !ok || num >= sh.feed.dropBelow {
			sh.feed.dropBelow = 0
			return
		}
		sh.witnessEntry(s, FateRemoved, num)
		s.ledger.completed++
		sh.dropWaiting(s, num)
	}
}

// applyFeed queues all messages of the command and moves the position, or does neither.
func (s *Shard) applyFeed(q *command.Queue) command.ResultCode {
	c := q.Feed
	if c == nil {
		return command.Invalid
	}
	large, code := s.checkFed(c.Messages) // first, so that a refused command frees its upload
	sh := s.findShare(q.Tenant, q.Key)
	switch {
	case code != command.OK:
		return code
	case sh == nil || sh.feed == nil:
		return command.NoMatch
	case c.Epoch != sh.feed.start.Epoch || c.Source >= uint32(len(sh.feed.sources)) || sh.feed.sources[c.Source].Next != StreamPosition(c.From):
		return command.Overtaken
	}
	source := &sh.feed.sources[c.Source]
	source.Next, source.Missed = StreamPosition(c.To), source.Missed+c.Missed
	sh.dropRewound(s)
	for i, raw := range c.Messages {
		if !planted("group-skips") || (c.From.Offset+uint64(i))%16 != 0 {
			sh.addFed(s, raw, large, c.Now)
		}
		large = nil
	}
	sh.markDirty(s)
	sh.assign(s)
	return command.OK
}

// checkFed validates messages. If the first one names an upload, it replaces that message and returns the payload.
func (s *Shard) checkFed(messages [][]byte) (large *body, _ command.ResultCode) {
	m := &s.cmd.message
	for i, raw := range messages {
		if m.Decode(raw) != nil || len(m.Topic) == 0 || bytes.IndexByte(m.Topic, 0) >= 0 || i > 0 && m.Body.Size != 0 {
			return nil, command.Invalid
		}
		if m.Body.Size != 0 {
			var ok bool
			if messages[0], large, ok = s.embody(m, raw); !ok {
				return nil, command.BodyGone
			}
		}
	}
	return large, command.OK
}

// addFed queues a message from the stream. Its Message Expiry Interval, if it has one, counts from its publish time.
func (sh *share) addFed(s *Shard, raw []byte, large *body, now int64) {
	m := &s.cmd.message
	_ = m.Decode(raw) // checkFed has decoded it
	if s.witnessMatches(sh.tenant, 1, false); sh.isDuplicate(s, m) {
		return
	}
	var expiresAt int64
	expires, left := m.HasExpiry && sh.options().DeadLetterExpired, int64(m.Expiry)*1000-max(now-m.PublishedAt, 0)
	if expires && left > 0 {
		expiresAt = s.messageNow() + left
	}
	s.ledger.entered++
	num := sh.add(s, s.msgs.create(raw, expiresAt, large), 0, nil)
	if sh.witnessPublish(s, FateQueued, num); expires && left <= 0 {
		sh.expireWaiting(s, num)
	}
}

// wakeFeeder records the effect that a partition of a consumer group may need messages.
func (sh *share) wakeFeeder(s *Shard) {
	if sh.feed != nil && sh.woken != s.matcher.index {
		sh.woken = s.matcher.index
		s.fx.feeds = append(s.fx.feeds, QueueRef{Tenant: sh.key.Tenant, Key: sh.key.ClientID})
	}
}

// shareFed is the bit of a share's record which says that feed.appendRecord follows the skipped messages.
const shareFed = 1 << 9

// recordBit and appendRecord add nothing to a share's record if f is nil.
func (f *feed) recordBit() uint64 {
	if f == nil {
		return 0
	}
	return shareFed
}

func (f *feed) appendRecord(dst []byte) []byte {
	if f == nil {
		return dst
	}
	dst = putUvarint(putBlob(dst, f.start.Append(nil)), f.dropBelow)
	for _, source := range f.sources {
		dst = putUvarint(putUvarint(putUvarint(dst, uint64(source.Next.Timeline)), source.Next.Offset), source.Missed)
	}
	return dst
}

func (r *recordReader) feed(bits uint64) *feed {
	if bits&shareFed == 0 {
		return nil
	}
	f := new(feed)
	if f.start.Decode(r.blob()) != nil || bits&shareDeclared == 0 {
		r.bad = true
	}
	f.dropBelow = r.uint()
	for range f.start.Positions {
		f.sources = append(f.sources, FeedSource{Next: StreamPosition{r.u32(), r.uint()}, Missed: r.uint()})
	}
	return f
}
