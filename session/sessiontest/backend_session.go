package sessiontest

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// connectPatience is how long a client certainly waits for its CONNACK.
const connectPatience = 500 * time.Millisecond

// KnownEpoch implements session.Sessions: the cluster is one shard.
func (n *Node) KnownEpoch(command.SessionKey) uint64 {
	n.cl.mu.Lock()
	defer n.cl.mu.Unlock()
	return n.cl.epoch
}

// AuthorizingElsewhere implements session.Sessions.
func (n *Node) AuthorizingElsewhere(_ context.Context, key command.SessionKey) (epoch uint64, ok bool) {
	var owner *Node
	n.cl.mu.Lock()
	if s := n.cl.sessions[key]; s != nil {
		owner, epoch = s.owner, s.epoch
	}
	n.cl.mu.Unlock()
	if owner == nil || owner == n {
		return 0, false
	}
	return epoch, owner.Server.Authorizing(key)
}

// superseded reports whether the client of a CONNECT has given up and made a newer connection.
func (cl *Cluster) superseded(req *session.ConnectRequest) bool {
	a := &req.Arrival
	if a.Key != req.Key {
		return false
	}
	known := a.Epoch
	if a.Left {
		known = a.OpenedEpoch
	}
	cl.mu.Lock()
	s := cl.sessions[req.Key]
	newer := s != nil && s.epoch > known && !s.opened.Before(a.Opened)
	cl.mu.Unlock()
	return newer && (a.Left || time.Since(a.At) > connectPatience || a.Client.MayHaveLeft())
}

// Connect implements session.Sessions.
func (n *Node) Connect(ctx context.Context, req session.ConnectRequest) (session.Attached, error) {
	if err := n.ready(ctx); err != nil {
		return session.Attached{}, err
	}
	if n.cl.superseded(&req) {
		return session.Attached{}, session.ErrStale
	}
	if req.Wake {
		return n.wake(&req)
	}
	cl := n.cl
	cl.mu.Lock()
	s := cl.sessions[req.Key]
	if s != nil && req.SameUser && s.user != req.Username {
		cl.mu.Unlock()
		return session.Attached{}, session.ErrRefused(mqtt.ClientIdentifierNotValid, "client id belongs to another user")
	}
	var wills []*command.Will
	var prev *Node
	prevEpoch := uint64(0)
	if s != nil {
		prev, prevEpoch = s.owner, s.epoch
		s.stopTimers()
		ends := req.CleanStart || s.expiryS == 0
		// The will of the old connection fires at once without a delay, and
		// at the end of its session in any case.
		if s.will != nil && !s.sleeps() && (ends || s.will.DelayS == 0) {
			wills = append(wills, s.will)
		}
		s.will = nil
		if ends {
			cl.end(s)
			delete(cl.sessions, req.Key)
			s = nil
		}
	}
	present := s != nil
	if s == nil {
		s = newState(req.Key)
		cl.sessions[req.Key] = s
	}
	cl.epoch++
	s.user, s.opened = req.Username, req.Arrival.Opened
	s.epoch, s.owner, s.expiryS, s.will = cl.epoch, n, req.ExpiryS, req.Will
	if prev != nil {
		s.sentTo = min(s.next-1, s.sendLimit()) // what the old owner may have sent since it last said so
	}
	s.dupTo, s.receiveMax = s.sentTo, req.ReceiveMax
	wakes := cl.assign()
	at := s.attached()
	at.Present, at.ExpiryS, at.Durable, at.Device = present, req.ExpiryS, req.ExpiryS != 0, s.connectDevice(&req)
	at.Gate = n.newGate(at.Ref, &req)
	cl.mu.Unlock()
	if prev != nil && prev != n {
		prev.Server.Kick(req.Key, prevEpoch, mqtt.SessionTakenOver)
	}
	cl.tell(req.Key.Tenant, wakes, wills)
	if fn := n.BeforeConnectReturns; fn != nil {
		fn(at.Ref)
	}
	return at, nil
}

// attached returns what a new owner is told of the session's contents.
func (s *state) attached() session.Attached {
	at := session.Attached{Ref: command.SessionRef{SessionKey: s.key, Epoch: s.epoch}}
	s.resumeReplays(&at)
	for _, f := range slices.Sorted(maps.Keys(s.subs)) {
		at.Subs = append(at.Subs, s.subs[f])
	}
	at.AwaitingRelease = slices.Sorted(maps.Keys(s.inbound))
	for _, pid := range at.AwaitingRelease {
		at.Fingerprints = append(at.Fingerprints, s.inbound[pid])
	}
	return at
}

// sendLimit is how far the owner may send before it has said how far it is.
func (s *state) sendLimit() uint64 { return s.sentTo + uint64(max(s.receiveMax, 1)) }

func newState(key command.SessionKey) *state {
	return &state{key: key, subs: make(map[string]command.Subscription), inbound: make(map[uint16]uint64),
		replays: make(map[string]replay), next: 1}
}

// tell wakes connections and publishes wills.
func (cl *Cluster) tell(tenant string, wakes []wake, wills []*command.Will) {
	cl.wakeAll(wakes)
	for _, w := range wills {
		cl.fire(tenant, w)
	}
}

// fire publishes a will.
func (cl *Cluster) fire(tenant string, w *command.Will) {
	m, err := command.DecodeMessage(w.Message)
	check(err == nil, "will: %v", err)
	m.PublishedAt = time.Now().UnixMilli()
	cl.route(tenant, &m)
}

// Disconnect implements session.Sessions.
func (n *Node) Disconnect(ref command.SessionRef, info session.DisconnectInfo) {
	cl := n.cl
	cl.mu.Lock()
	s := cl.sessions[ref.SessionKey]
	if s == nil || s.epoch != ref.Epoch || cl.staysAsleep(n, s, &info) || s.owner == nil {
		cl.mu.Unlock()
		return
	}
	check(s.owner == n, "a session is disconnected by a node that does not own it")
	s.owner = nil
	s.sentTo = max(s.sentTo, info.SentTo)
	s.storeHorizon(info.Queued)
	if info.HasExpiry {
		s.expiryS = info.ExpiryS
	}
	w := s.will
	if info.Reason == command.DisconnectNormal {
		w = nil
	}
	s.will = w
	var now *command.Will
	for f := range s.subs {
		cl.giveBack(s, f, func(e *entry) bool { return e.seq > s.sentTo })
	}
	switch {
	case s.expiryS == 0:
		cl.end(s)
		delete(cl.sessions, ref.SessionKey)
		now = w
	case w != nil && w.DelayS == 0:
		now, s.will = w, nil
	case w != nil:
		s.willTimer = time.AfterFunc(time.Duration(w.DelayS)*time.Second, func() { cl.later(s, false) })
	}
	if s.expiryS != 0 && s.expiryS != command.NeverExpires && !cl.closed {
		s.endTimer = time.AfterFunc(time.Duration(s.expiryS)*time.Second, func() { cl.later(s, true) })
	}
	wakes := cl.assign()
	cl.mu.Unlock()
	cl.wakeAll(wakes)
	if now != nil {
		cl.fire(ref.Tenant, now)
	}
}

// AwaitDisconnect implements session.Sessions.
func (n *Node) AwaitDisconnect(context.Context, command.SessionRef) error {
	if n.cl.currentFaults().Unavailable {
		return session.ErrUnavailable
	}
	return nil
}

// Replaced implements session.Sessions. As on a node, it ends the epoch if no takeover has done so.
func (n *Node) Replaced(ref command.SessionRef) {
	n.Disconnect(ref, session.DisconnectInfo{Reason: command.DisconnectLost})
}

// later fires a delayed will or ends a session, if it is still disconnected.
func (cl *Cluster) later(s *state, end bool) {
	cl.mu.Lock()
	if cl.closed || s.owner != nil || cl.sessions[s.key] != s {
		cl.mu.Unlock()
		return
	}
	w := s.will
	s.will = nil
	if s.device != nil {
		s.device.sleepS = 0
	}
	if end {
		s.stopTimers()
		cl.end(s)
		delete(cl.sessions, s.key)
	}
	wakes := cl.assign()
	cl.mu.Unlock()
	cl.wakeAll(wakes)
	if w != nil {
		cl.fire(s.key.Tenant, w)
	}
}

// current returns the session of a ref, nil if the epoch is over.
func (cl *Cluster) current(ref command.SessionRef) *state {
	s := cl.sessions[ref.SessionKey]
	if s == nil || s.epoch != ref.Epoch {
		return nil
	}
	return s
}
