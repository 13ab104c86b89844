package state

import (
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// MQTT reason codes of SUBACK and UNSUBACK that a machine decides.
const (
	codeSuccess        = 0x00
	codeNoSubscription = 0x11
	codeQuotaExceeded  = 0x97
)

// validFilter holds for all versions of this program that share a log: only the
// protocol's own limits count, never a node's configuration.
func validFilter(filter string) bool {
	_, inner, _, err := router.SplitShare(filter)
	return err == nil && router.CheckFilter(inner, 0, 0) == nil && strings.IndexByte(filter, 0) < 0
}

// isShared reports whether a valid filter is shared.
func isShared(filter string) bool {
	_, _, shared, _ := router.SplitShare(filter)
	return shared
}

// applySubscribe adds or replaces subscriptions.
func (s *Shard) applySubscribe(c *command.Subscribe) command.Result {
	ss, code := s.current(&c.Ref)
	if code != command.OK {
		return command.Result{Code: code}
	}
	for i := range c.Subs {
		if !validFilter(c.Subs[i].Filter) || len(c.Subs[i].Cursor) > command.MaxCursorBytes {
			return command.Result{Code: command.Invalid}
		}
	}
	r := command.Result{Code: command.OK, Codes: make([]byte, len(c.Subs)), Existed: make([]bool, len(c.Subs))}
	if len(c.Subs) == 0 { // the gateway waits for the joins that a home has caused
		r.Gate = s.lastOrigin
	}
	partitions := ss.extraPartitions(c.Subs)
	noReplays := s.settings.Guarantees && c.Replay && ss.marksFull()
	for i := range c.Subs {
		if c.RefuseNew && persists(ss.expiryS) {
			if _, existed := ss.findSub(c.Subs[i].Filter); !existed {
				r.Codes[i] = codeQuotaExceeded
				continue
			}
		}
		if u := &c.Subs[i]; noReplays && !isShared(u.Filter) {
			if _, existed := ss.findSub(u.Filter); s.wantsReplay(ss, u, existed) {
				r.Codes[i], r.Existed[i] = codeQuotaExceeded, existed
				continue
			}
		}
		r.Codes[i], r.Existed[i] = s.subscribe(ss, &c.Subs[i], c.ShareRoom, partitions)
		if r.Codes[i] == codeQuotaExceeded {
			continue
		}
		if isShared(c.Subs[i].Filter) {
			r.Gate = s.lastOrigin // that of the join
		} else if c.Replay && s.startReplay(ss, &c.Subs[i], r.Existed[i]) {
			r.Replays = append(r.Replays, command.PendingReplay{Filter: c.Subs[i].Filter})
		}
	}
	ss.markDirty(s)
	return r
}

func (s *Shard) subscribe(ss *session, c *command.Subscription, room uint16, partitions int) (code byte, existed bool) {
	at, existed := ss.findSub(c.Filter)
	var u *sub
	if existed { // v5:MQTT-3.8.4-3
		u = ss.subs[at]
		s.countRoute(u, -1)
		s.sum.sub(u.hash())
	} else {
		if limit := s.settings.MaxSubscriptions; limit != 0 && uint32(len(ss.subs)+partitions) >= limit {
			return codeQuotaExceeded, false
		}
		u = s.newSub(ss, c.Filter)
		s.subscriptions++
		ss.tenant.subscriptions++
		s.footprint.countSub(u, 1)
		ss.subs = slices.Insert(ss.subs, at, u)
	}
	u.bits, u.id = bitsOf(c)|subBits(u.partitions())<<subPartitions, c.ID
	u.setCursor(c.Cursor)
	u.noteWithheld()
	u.setSuspendedAt(0)
	u.store |= subDirty
	ss.subsNew = true
	if ss.durable && !existed && !u.shared {
		ss.tenant.startMatching(u)
	}
	s.countRoute(u, 1)
	s.sum.add(u.hash())
	if u.shared {
		if ss.box == nil { // for what the share gives it
			ss.box = newInbox()
		}
		s.tellShareTerms(u, command.ShareJoin, room, c.Terms)
	}
	return c.QoS, existed
}

// newSub makes a subscription. One that is shared gets a placeholder, because its share has the route.
func (s *Shard) newSub(ss *session, filter string) *sub {
	if isShared(filter) {
		return &sub{sess: ss, route: &route{filter: strings.Clone(filter), shared: true, live: new(liveRoute)}}
	}
	r := s.routeOf(ss.tenant, filter)
	s.touchRoute(ss.tenant, r)
	r.subs++
	return &sub{sess: ss, route: r}
}

// applyUnsubscribe removes subscriptions.
func (s *Shard) applyUnsubscribe(c *command.Unsubscribe) command.Result {
	ss, code := s.current(&c.Ref)
	if code != command.OK {
		return command.Result{Code: code}
	}
	if s.settings.FeatureLevel >= levelSuspensions && (c.Step == command.Suspend || c.Step == command.Resume) {
		return ss.applySuspension(s, c)
	}
	r := command.Result{Code: command.OK, Codes: make([]byte, len(c.Filters))}
	for i, filter := range c.Filters {
		at, ok := ss.findSub(filter)
		if !ok {
			r.Codes[i] = codeNoSubscription
			continue
		}
		u := ss.subs[at]
		s.countRoute(u, -1)
		if u.shared {
			for _, key := range u.shareKeys() {
				ss.giveBackOf(s, key)
			}
		}
		u.noteWithheld()
		s.dropSub(u)
		ss.subs = slices.Delete(ss.subs, at, at+1)
		s.stopReplay(ss, u.filter)
		r.Codes[i] = codeSuccess
	}
	ss.markDirty(s)
	return r
}

// dropSub takes a subscription out of everything but its session's list and the
// route's counts.
func (s *Shard) dropSub(u *sub) {
	if u.shared {
		s.tellShare(u, command.ShareLeave, 0)
	}
	s.forgetSub(u)
}

// forgetSub is dropSub without the event for a share.
func (s *Shard) forgetSub(u *sub) {
	ss := u.sess
	s.subscriptions--
	ss.tenant.subscriptions--
	s.footprint.countSub(u, -1)
	s.sum.sub(u.hash())
	delete(ss.tenant.cursors, u)
	u.setSuspendedAt(0)
	if !u.shared {
		s.touchRoute(ss.tenant, u.route)
		u.subs--
		if ss.durable && !ss.moved { // see removeLeftovers
			ss.tenant.stopMatching(u)
		}
	}
	if u.store&subInStore != 0 {
		s.ops.delete(keySubOf(s.ops.keySpace(9+len(u.filter)), ss.sid, u.filter))
	}
}

func (u *sub) hash() uint64 {
	h := fold(recordHash(keySub, []byte(u.filter)), u.sess.sid)
	h = fold(fold(h, uint64(u.bits)), uint64(u.id))
	if u.shared {
		h = fold(h, u.fence())
	}
	if cursor := u.cursor(); cursor != "" {
		h = fold(h, stringHash(keySub, cursor))
	}
	if at := u.suspendedAt(); at != 0 {
		h = fold(h, uint64(at))
	}
	return h
}
