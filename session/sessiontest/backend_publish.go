package sessiontest

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Subscribe implements session.Sessions.
func (n *Node) Subscribe(ctx context.Context, ref command.SessionRef, subs []command.Subscription) ([]session.Granted, error) {
	check(len(subs) <= 1024, "SUBSCRIBE: %d filters for one command", len(subs))
	if err := n.ready(ctx); err != nil {
		return nil, err
	}
	n.cl.mu.Lock()
	var wakes []wake
	defer func() { n.cl.mu.Unlock(); n.cl.wakeAll(wakes) }()
	s := n.cl.current(ref)
	if s == nil {
		return nil, session.ErrStale
	}
	if code := n.cl.faults.RefuseSubscribe; code != 0 {
		return nil, session.ErrRefused(code, "as the test wants")
	}
	out := make([]session.Granted, len(subs))
	for i, sub := range subs {
		if sub.Filter == n.cl.faults.DenyFilter {
			out[i].Code = byte(mqtt.NotAuthorized)
			continue
		}
		_, out[i].Existed = s.subs[sub.Filter]
		out[i].Code, out[i].Terms = sub.QoS, sub.Terms
		sub.Inbox = sub.Inbox && s.device != nil
		out[i].Inbox = sub.Inbox
		sub.Cursor = cmp.Or(sub.Cursor, s.subs[sub.Filter].Cursor)
		s.subs[sub.Filter] = sub
		n.cl.join(s, sub.Filter)
		out[i].Replay = !n.cl.faults.NoReplay && s.startReplay(&sub, out[i].Existed)
	}
	wakes = n.cl.assign()
	return out, nil
}

// Unsubscribe implements session.Sessions.
func (n *Node) Unsubscribe(ctx context.Context, ref command.SessionRef, filters []string) ([]byte, error) {
	check(len(filters) <= 1024, "UNSUBSCRIBE: %d filters for one command", len(filters))
	if err := n.ready(ctx); err != nil {
		return nil, err
	}
	n.cl.mu.Lock()
	var wakes []wake
	defer func() { n.cl.mu.Unlock(); n.cl.wakeAll(wakes) }()
	s := n.cl.current(ref)
	if s == nil {
		return nil, session.ErrStale
	}
	out := make([]byte, len(filters))
	for i, f := range filters {
		if _, ok := s.subs[f]; !ok {
			out[i] = byte(mqtt.NoSubscriptionExisted)
		}
		n.cl.leave(s, f)
		delete(s.subs, f)
		s.stopReplay(f)
	}
	wakes = n.cl.assign()
	return out, nil
}

// route gives a message to inboxes, retained store and connected sessions, and
// reports whether anybody matched.
func (cl *Cluster) route(tenant string, m *command.Message) bool {
	if router.IsDelayed(m.Topic) {
		cl.delay(tenant, m)
		return true
	}
	var wakes []wake
	matched := false
	cl.mu.Lock()
	cl.published++
	stored := clone(m)
	if m.Retain {
		if k := (retainedKey{tenant, string(m.Topic)}); len(m.Payload) == 0 {
			delete(cl.retained, k)
		} else {
			cl.retained[k] = retained{stored, cl.published}
		}
	}
	for _, s := range cl.sessions {
		if s.key.Tenant != tenant {
			continue
		}
		best, rap, ids, hit, queues := s.match(m)
		matched = matched || hit
		if !hit || s.expiryS == 0 || !queues || m.QoS == 0 {
			continue
		}
		e := entry{seq: s.next, msg: stored, qos: min(best, m.QoS), retain: rap && m.Retain, ids: ids}
		if m.HasExpiry {
			e.expiresAt = time.Now().UnixMilli() + int64(m.Expiry)*1000
		}
		s.next++
		s.inbox = append(s.inbox, e)
		if s.owner != nil {
			wakes = append(wakes, wake{s.owner, s.key, s.epoch})
		}
	}
	direct, shared := cl.routeShares(tenant, m)
	wakes = append(wakes, cl.assign()...)
	nodes := slices.Clone(cl.nodes)
	cl.mu.Unlock()
	for _, n := range nodes {
		n.Server.Deliver(tenant, m)
	}
	for _, deliver := range direct {
		deliver()
	}
	cl.wakeAll(wakes)
	return matched || shared
}

// match finds what a session's subscriptions say to a message.
func (s *state) match(m *command.Message) (best byte, rap bool, ids []uint32, hit, queues bool) {
	for _, f := range slices.Sorted(maps.Keys(s.subs)) {
		sub := s.subs[f]
		if strings.HasPrefix(f, "$share/") || !router.Matches(f, m.Topic) || sub.NoLocal && m.Publisher == s.key.ClientID {
			continue
		}
		hit, queues = true, queues || sub.QoS > 0 || sub.Inbox
		best = max(best, sub.QoS)
		rap = rap || sub.RetainAsPublished
		if sub.ID != 0 {
			ids = append(ids, sub.ID)
		}
	}
	return best, rap, ids, hit, queues
}

// Publish implements session.Publisher.
func (n *Node) Publish(ctx context.Context, tenant string, m *command.Message, done func(session.Outcome)) {
	check(m.QoS == 0 || done != nil, "publish with QoS %d and no done", m.QoS)
	out, stop := n.gate(ctx, m.QoS)
	if !stop && !n.cl.route(tenant, m) {
		out.Code = mqtt.NoMatchingSubscribers
	}
	if done != nil {
		n.cl.answer("publish", 0, out, done)
	}
}

// FanOut implements session.Publisher.
func (n *Node) FanOut(tenant string, m *command.Message) uint64 {
	n.cl.mu.Lock()
	defer n.cl.mu.Unlock()
	count := n.cl.faults.Crowds[string(m.Topic)]
	if m.QoS == 0 && !m.ViaShard {
		return count
	}
	for _, s := range n.cl.sessions {
		if s.key.Tenant != tenant || s.owner == nil || s.expiryS == 0 {
			continue
		}
		if _, _, _, _, queues := s.match(m); queues {
			count++
		}
	}
	return count
}

// handshake applies a step of a QoS 2 exchange to the packet IDs that a session holds.
func (cl *Cluster) handshake(ref command.SessionRef, step func(held map[uint16]uint64) session.Outcome) session.Outcome {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	s := cl.current(ref)
	if s == nil {
		return session.Outcome{Err: session.ErrStale}
	}
	return step(s.inbound)
}

// Receive implements session.Publisher.
func (n *Node) Receive(ctx context.Context, ref command.SessionRef, pid uint16, m *command.Message, done func(session.Outcome)) {
	out, stop := n.gate(ctx, m.QoS)
	accepted := false
	if !stop {
		out = n.cl.handshake(ref, func(held map[uint16]uint64) session.Outcome {
			if old, ok := held[pid]; ok && (old == m.Fingerprint || old == 0 || m.Fingerprint == 0) {
				return session.Outcome{}
			}
			delete(held, pid)
			if _, ok := held[m.Follows]; m.Follows != 0 && !ok {
				return session.Outcome{Code: mqtt.QuotaExceeded}
			}
			held[pid], accepted = m.Fingerprint, true
			return session.Outcome{}
		})
	}
	if accepted {
		n.cl.route(ref.Tenant, m)
	}
	n.cl.answer("receive", pid, out, done)
}

// ConfirmReceive implements session.Publisher.
func (n *Node) ConfirmReceive(ctx context.Context, ref command.SessionRef, pid uint16, done func(session.Outcome)) {
	out, stop := n.gate(ctx, 0)
	if !stop {
		out = n.cl.handshake(ref, func(held map[uint16]uint64) session.Outcome {
			if _, ok := held[pid]; !ok {
				return session.Outcome{Err: session.ErrUnavailable}
			}
			return session.Outcome{}
		})
	}
	n.cl.answer("confirm", pid, out, done)
}

// Release implements session.Publisher.
func (n *Node) Release(ctx context.Context, ref command.SessionRef, pid uint16, done func(session.Outcome)) {
	out, stop := n.gate(ctx, 0)
	if !stop {
		out = n.cl.handshake(ref, func(held map[uint16]uint64) session.Outcome {
			if _, ok := held[pid]; !ok {
				return session.Outcome{Code: mqtt.PacketIdentifierNotFound}
			}
			delete(held, pid)
			return session.Outcome{}
		})
	}
	n.cl.answer("release", pid, out, done)
}
