package sessiontest

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// retained is a message, and the number of its publish.
type retained struct {
	command.Message
	id int
}

// replay is an unfinished replay of one filter.
type replay struct {
	after  string          // the last topic that was added to the inbox
	queued session.Horizon // its own horizon, if a later replay has replaced that of the session
}

// Probe implements session.Retained: the store is one shard.
func (n *Node) Probe(ctx context.Context, tenant string, filters []string) (session.Horizon, []bool, error) {
	check(len(filters) > 0, "a horizon of nothing")
	n.cl.mu.Lock()
	defer n.cl.mu.Unlock()
	if n.cl.failRead() {
		return nil, nil, session.ErrUnavailable
	}
	mayMatch := make([]bool, len(filters))
	for i, f := range filters {
		for k, m := range n.cl.retained {
			if mayMatch[i] = k.tenant == tenant && router.Matches(f, m.Topic); mayMatch[i] {
				break
			}
		}
	}
	return session.Horizon{0: uint64(n.cl.published) + 1}, mayMatch, ctx.Err()
}

// Retained implements session.Retained.
func (n *Node) Retained(ctx context.Context, q session.RetainedQuery) (session.RetainedPage, error) {
	check(q.Limit > 0, "retained with limit %d", q.Limit)
	n.cl.passGate(ctx, &n.cl.readGate)
	page, err := n.readRetained(&q)
	n.cl.passGate(ctx, &n.cl.pageGate)
	if err == nil {
		err = ctx.Err()
	}
	return page, err
}

func (n *Node) readRetained(q *session.RetainedQuery) (session.RetainedPage, error) {
	n.cl.mu.Lock()
	defer n.cl.mu.Unlock()
	if n.cl.failRead() {
		return session.RetainedPage{}, session.ErrUnavailable
	}
	page := session.RetainedPage{Horizon: q.Horizon}
	if page.Horizon == nil {
		page.Horizon = session.Horizon{0: uint64(n.cl.published) + 1}
	}
	cutoff := page.Horizon[0]
	if queued, ok := q.Queued[0]; ok {
		cutoff = min(cutoff, queued)
	}
	var topics []string
	for k, m := range n.cl.retained {
		if k.tenant == q.Tenant && k.topic > q.After && router.Matches(q.Filter, []byte(k.topic)) && uint64(m.id) < cutoff {
			topics = append(topics, k.topic)
		}
	}
	slices.Sort(topics)
	if len(topics) > q.Limit {
		topics = topics[:q.Limit]
		page.Next = topics[q.Limit-1]
	}
	for _, t := range topics {
		m := n.cl.retained[retainedKey{q.Tenant, t}].Message
		if m.HasExpiry {
			left := int64(m.Expiry) - (time.Now().UnixMilli()-m.PublishedAt)/1000
			if left <= 0 {
				continue
			}
			m.Expiry = uint32(left)
		}
		page.Msgs = append(page.Msgs, m)
	}
	return page, nil
}

// Replay implements session.Inbox.
func (n *Node) Replay(ctx context.Context, ref command.SessionRef, page session.ReplayPage) error {
	cl := n.cl
	size := 0
	for i := range page.Msgs {
		size += len(page.Msgs[i].Append(nil))
	}
	check(size <= 256<<10 || len(page.Msgs) == 1, "a page of retained messages is too large for one command")
	cl.passGate(ctx, &cl.gate)
	if err := n.ready(ctx); err != nil {
		return err
	}
	cl.mu.Lock()
	if cl.faults.NoSpace {
		cl.mu.Unlock()
		return session.ErrNoSpace
	}
	s := cl.current(ref)
	if s == nil || cl.faults.DropReplays > 0 {
		cl.faults.DropReplays--
		cl.mu.Unlock()
		if s == nil {
			return session.ErrStale
		}
		return session.ErrUnavailable
	}
	cl.replays++
	r, ok := s.replays[page.Filter]
	if ok && r.after == page.After && s.overtakes(&page) {
		cl.mu.Unlock()
		return session.ErrOvertaken
	}
	if ok && r.after == page.After {
		s.addReplay(&page)
	} else {
		cl.misfits++
	}
	lost := cl.faults.LoseReplays > 0
	if lost {
		cl.faults.LoseReplays--
	}
	cl.mu.Unlock()
	n.Server.Wake(ref.SessionKey, ref.Epoch)
	if lost {
		return session.ErrUnavailable
	}
	return nil
}

// overtakes drops what the inbox has something newer of; true if the page is refused for it.
func (s *state) overtakes(page *session.ReplayPage) bool {
	newer := func(m command.Message) bool {
		return slices.ContainsFunc(s.inbox, func(e entry) bool {
			return e.seq >= page.Since && e.msg.Retain && bytes.Equal(e.msg.Topic, m.Topic)
		})
	}
	if !page.Leave {
		return slices.ContainsFunc(page.Msgs, newer)
	}
	page.Msgs = slices.DeleteFunc(page.Msgs, newer)
	return false
}

// addReplay adds a page that fits to the inbox.
func (s *state) addReplay(page *session.ReplayPage) {
	sub := s.subs[page.Filter]
	for i := range page.Msgs {
		m := &page.Msgs[i]
		check(page.QoS0 || min(m.QoS, sub.QoS) > 0, "a retained message of QoS 0 is replayed by the inbox")
		e := entry{seq: s.next, msg: clone(m), qos: min(m.QoS, sub.QoS), retain: true}
		if sub.ID != 0 {
			e.ids = []uint32{sub.ID}
		}
		if m.HasExpiry {
			e.expiresAt = time.Now().UnixMilli() + int64(m.Expiry)*1000
		}
		s.next++
		s.inbox = append(s.inbox, e)
	}
	s.replays[page.Filter] = replay{after: page.Next, queued: s.replays[page.Filter].queued}
	if page.Last {
		s.stopReplay(page.Filter)
	}
}

// EndReplay implements session.Inbox.
func (n *Node) EndReplay(ref command.SessionRef, filter string, done func(error)) {
	done(n.cl.withSession(ref, func(s *state) {
		if s.replays[filter].after == "" {
			s.stopReplay(filter)
		}
	}))
}

// StoreHorizon implements session.Inbox.
func (n *Node) StoreHorizon(ctx context.Context, ref command.SessionRef, horizon session.Horizon) error {
	return n.commit(ctx, ref, func(s *state) { s.storeHorizon(horizon) })
}

func (s *state) storeHorizon(horizon session.Horizon) {
	if len(horizon) > 0 && len(s.replays) > 0 {
		s.queued = horizon
	}
}

// startReplay reports whether the retained messages of a subscription go through the inbox, and begins that replay.
func (s *state) startReplay(sub *command.Subscription, existed bool) bool {
	switch {
	case s.expiryS == 0 || strings.HasPrefix(sub.Filter, "$share/"):
		return false
	case sub.QoS == 0 && s.device == nil:
		s.stopReplay(sub.Filter)
		return false
	case sub.RetainHandling == 2 || sub.RetainHandling == 1 && existed:
		return false
	}
	if s.queued != nil { // it is older than this subscription
		for f, r := range s.replays {
			if r.queued == nil {
				s.replays[f] = replay{after: r.after, queued: s.queued}
			}
		}
	}
	s.replays[sub.Filter], s.queued = replay{}, nil
	return true
}

func (s *state) stopReplay(filter string) {
	if delete(s.replays, filter); len(s.replays) == 0 {
		s.queued = nil
	}
}

// resumeReplays tells a new connection of the unfinished replays.
func (s *state) resumeReplays(at *session.Attached) {
	at.Queued, at.QueuedByFilter = s.queued, map[string]session.Horizon{}
	for _, f := range slices.Sorted(maps.Keys(s.replays)) {
		r := s.replays[f]
		at.Replays = append(at.Replays, session.Replay{Sub: s.subs[f], After: r.after})
		if r.queued != nil {
			at.QueuedByFilter[f] = r.queued
		}
	}
}
