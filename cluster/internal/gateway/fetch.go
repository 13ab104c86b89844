package gateway

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// The reply to a fetch begins with a status byte.
const (
	fetchPage  byte = 1
	fetchStale byte = 2
	fetchRetry byte = 3 // followed by the leader, if known
	fetchMoved byte = 4 // the shard is being split
)

// maxRemoteFetches limits the fetches in flight to one shard's leader. A broadcast wakes a whole fleet, whose
// requests would otherwise queue in front of the publishes on the same link.
const maxRemoteFetches = 64

// Fetch implements session.Inbox. It reads from the local replica if there is one, and from the shard leader
// otherwise.
func (gw *Gateway) Fetch(ctx context.Context, ref command.SessionRef, cursor uint64, maxMsgs, maxBytes int) (session.Page, error) {
	routing := gw.groups.Routing()
	shard := routing.SessionShard(ref.SessionKey)
	if r := gw.groups.ServingReplica(shard); r != nil {
		p, err := fetchFrom(r, routing.Generation(shard), ref, cursor, maxMsgs, maxBytes)
		switch {
		case errors.Is(err, group.ErrMoved):
			return gw.fetchLater(ref, cursor, refetchRefused)
		case errors.Is(err, state.ErrNotYet), errors.Is(err, state.ErrReloaded):
			return session.Page{Next: cursor, Unanswered: true}, nil // apply wakes the session when there is something
		case errors.Is(err, state.ErrStaleEpoch):
			return session.Page{}, session.ErrStale
		case err != nil:
			return session.Page{}, fmt.Errorf("%w: %w", session.ErrUnavailable, err)
		}
		gw.sharers.fetched(ref, p.Member)
		return gw.toPage(ref, &p)
	}
	select {
	case gw.fetches[shard] <- struct{}{}:
		defer func() { <-gw.fetches[shard] }()
	case <-ctx.Done():
		return gw.fetchLater(ref, cursor, refetchFailed)
	}
	leader := gw.groups.LeaderOf(shard)
	if leader == "" || leader == gw.NodeID {
		return gw.fetchLater(ref, cursor, refetchFailed)
	}
	ctx, done := gw.groups.UntilNewLeader(ctx, shard, leader)
	defer done()
	request := appendFetch(nil, shard, ref, cursor, maxMsgs, maxBytes)
	if generation := routing.Generation(shard); generation != 0 {
		request = wire.Uint(request, uint64(generation))
	}
	resp, err := gw.peers.Links.CallWait(ctx, leader, peer.KindFetch, request)
	if err != nil {
		gw.groups.Hint(shard, "")
		return gw.fetchLater(ref, cursor, refetchFailed)
	}
	return gw.decodeFetched(shard, ref, cursor, resp)
}

// SyncInbox implements session.Inbox. A node without a replica fetches from the leader, and need not wait.
func (gw *Gateway) SyncInbox(ctx context.Context, ref command.SessionRef) error {
	if r := gw.groups.ServingReplica(gw.groups.SessionShard(ref.SessionKey)); r != nil {
		return gw.retained.CatchUp(ctx, r)
	}
	return nil
}

// fetchFrom reads a session queue from a replica that serves the given generation.
func fetchFrom(r *group.Replica, generation uint32, ref command.SessionRef, cursor uint64, maxMsgs, maxBytes int) (p state.Page, err error) {
	err = group.Guard(r.State, generation, func() error {
		p, err = r.State.Fetch(ref, cursor, maxMsgs, maxBytes)
		return err
	})
	if err == nil && slices.ContainsFunc(p.Deliveries, func(d state.Delivery) bool { return d.ExpiresAt != 0 }) {
		var known bool
		if p.Now, known = r.MessageNow(); !known {
			return state.Page{}, group.ErrMoved // the caller tries again
		}
	}
	return p, err
}

// fetchLater returns an empty page, and wakes the session again within delay.
func (gw *Gateway) fetchLater(ref command.SessionRef, cursor uint64, delay time.Duration) (session.Page, error) {
	gw.refetch.add(ref, delay, func(key command.SessionKey, epoch uint64) { gw.server.Wake(key, epoch) })
	return session.Page{Next: cursor, Unanswered: true}, nil
}

func (gw *Gateway) toPage(ref command.SessionRef, p *state.Page) (session.Page, error) {
	return gw.attachPayloads(ref, session.Page{
		Deliveries: p.Deliveries, Next: p.Next, More: p.More, Clamped: p.Clamped, ClaimTo: p.ClaimTo, End: p.End,
		WeakEnd: p.WeakEnd, Floor: p.Floor, Now: p.Now,
	})
}

// attachPayloads truncates a page after its first large payload, and makes that payload readable. The shard
// does not count such payloads in the page size, so a page could otherwise refer to gigabytes. They would all
// count as sent, and those with QoS 0 would be copied to this node's disk.
func (gw *Gateway) attachPayloads(ref command.SessionRef, p session.Page) (session.Page, error) {
	i := slices.IndexFunc(p.Deliveries, func(d session.Delivery) bool { return d.Msg.Body.Size != 0 })
	if i < 0 {
		return p, nil
	}
	if err := gw.payloads.AttachQueued(ref.SessionKey, &p.Deliveries[i]); err != nil {
		return session.Page{}, err
	}
	if i+1 < len(p.Deliveries) {
		p.Deliveries, p.Next, p.More, p.Clamped = p.Deliveries[:i+1], p.Deliveries[i+1].Seq, true, false
	}
	return p, nil
}

// fetchFlags is added to the shard number of a request. Release 0.6.0 leaves Delivery.Share, Page.End and Page.Member
// out of its reply unless these three bits are set.
const fetchFlags = 0b111 << 32

func appendFetch(b []byte, shard uint32, ref command.SessionRef, cursor uint64, maxMsgs, maxBytes int) []byte {
	b = wire.Ref(wire.Uint(b, uint64(shard)|fetchFlags), ref)
	return wire.Uint(wire.Uint(wire.Uint(b, cursor), uint64(maxMsgs)), uint64(maxBytes))
}

// HandleFetch reads a session queue for a node without a replica. The read runs on its own goroutine, because
// older entries come from disk.
func (gw *Gateway) HandleFetch(_ string, payload []byte, reply func([]byte, error)) {
	d := wire.Dec{B: payload}
	shard := uint32(d.Uint()) // without fetchFlags
	ref, cursor, maxMsgs, maxBytes := d.Ref(), d.Uint(), int(d.Uint()), int(d.Uint())
	var generation uint32
	if len(d.B) > 0 {
		generation = uint32(d.Uint())
	}
	if d.Err() != nil || reply == nil {
		return
	}
	r := gw.groups.Replica(shard)
	if r == nil || !r.Group.IsLeader() {
		leader := ""
		if r != nil {
			leader, _ = r.Group.Leader()
		}
		reply(append([]byte{fetchRetry}, leader...), nil)
		return
	}
	gw.Go(func() {
		p, err := fetchFrom(r, generation, ref, cursor, maxMsgs, min(maxBytes, peer.MaxPayload/4))
		switch {
		case errors.Is(err, group.ErrMoved):
			reply([]byte{fetchMoved}, nil)
		case errors.Is(err, state.ErrStaleEpoch):
			reply([]byte{fetchStale}, nil)
		case err != nil:
			reply([]byte{fetchRetry}, nil)
		default:
			reply(appendPage([]byte{fetchPage}, &p), nil)
		}
	})
}

const (
	deliveryRetain = 1 << iota
	deliveryDup
	deliveryReceived
	deliveryShared
	deliveryShareName // the name follows the message
	deliveryWeak
	deliveryWithheld
)

func appendPage(b []byte, p *state.Page) []byte {
	b = wire.Uint(b, p.Next)
	b = wire.Bool(b, p.More)
	b = wire.Bool(b, p.Clamped)
	b = wire.Uint(b, p.Floor)
	b = wire.Uint(b, uint64(p.Now))
	b = wire.Uint(b, uint64(len(p.Deliveries)))
	for i := range p.Deliveries {
		d := &p.Deliveries[i]
		flags := uint64(0)
		if d.Retain {
			flags |= deliveryRetain
		}
		if d.Dup {
			flags |= deliveryDup
		}
		if d.Weak {
			flags |= deliveryWeak
		}
		if d.Withheld {
			flags |= deliveryWithheld
		}
		if d.Shared {
			flags |= deliveryShared
		}
		if d.Share != "" {
			flags |= deliveryShareName
		}
		if d.State == state.Received {
			flags |= deliveryReceived
		}
		b = wire.Uint(b, d.Seq)
		b = wire.Uint(b, uint64(d.QoS))
		b = wire.Uint(b, flags)
		b = wire.Uint(b, uint64(d.ExpiresAt))
		b = wire.Uint(b, uint64(len(d.SubIDs)))
		for _, id := range d.SubIDs {
			b = wire.Uint(b, uint64(id))
		}
		b = wire.Bytes(b, d.Msg.Append(nil))
		if flags&deliveryShareName != 0 {
			b = wire.Bytes(b, []byte(d.Share))
		}
	}
	if p.ClaimTo != 0 || p.End != 0 {
		b = wire.Uint(b, p.ClaimTo)
	}
	if p.End != 0 {
		b = wire.Uint(b, p.End)
	}
	if p.End != 0 && (p.Member.Size != 0 || p.WeakEnd != 0) {
		b = wire.Bool(wire.Uint(b, uint64(p.Member.Size)), p.Member.Spare)
	}
	if p.End != 0 && p.WeakEnd != 0 { // only from feature level 26
		b = wire.Uint(b, p.WeakEnd)
	}
	return b
}

func (gw *Gateway) decodeFetched(shard uint32, ref command.SessionRef, cursor uint64, resp []byte) (session.Page, error) {
	if len(resp) == 0 {
		return session.Page{}, wire.ErrMalformed
	}
	switch resp[0] {
	case fetchStale:
		return session.Page{}, session.ErrStale
	case fetchMoved:
		return gw.fetchLater(ref, cursor, refetchRefused)
	case fetchRetry:
		gw.groups.Hint(shard, string(resp[1:]))
		return gw.fetchLater(ref, cursor, refetchFailed)
	}
	d := wire.Dec{B: resp[1:]}
	p := session.Page{Next: d.Uint(), More: d.Bool(), Clamped: d.Bool(), Floor: d.Uint(), Now: int64(d.Uint())}
	for range d.Count() {
		it := session.Delivery{Seq: d.Uint(), QoS: byte(d.Uint()), State: session.Queued}
		flags := d.Uint()
		it.Retain, it.Dup, it.Shared = flags&deliveryRetain != 0, flags&deliveryDup != 0, flags&deliveryShared != 0
		if flags&deliveryReceived != 0 {
			it.State = session.Received
		}
		it.Weak, it.Withheld, it.ExpiresAt = flags&deliveryWeak != 0, flags&deliveryWithheld != 0, int64(d.Uint())
		for range d.Count() {
			it.SubIDs = append(it.SubIDs, uint32(d.Uint()))
		}
		msg, err := command.DecodeMessage(d.Bytes())
		if d.Bad || err != nil {
			return session.Page{}, wire.ErrMalformed
		}
		it.Msg = msg
		if flags&deliveryShareName != 0 {
			it.Share = string(d.Bytes())
		}
		p.Deliveries = append(p.Deliveries, it)
	}
	if len(d.B) > 0 {
		p.ClaimTo = d.Uint()
	}
	if len(d.B) > 0 {
		p.End = d.Uint()
	}
	if len(d.B) > 0 {
		gw.sharers.fetched(ref, state.MemberWindow{Size: uint16(d.Uint()), Spare: d.Bool()})
	}
	if len(d.B) > 0 {
		p.WeakEnd = d.Uint()
	}
	if err := d.Err(); err != nil {
		return session.Page{}, err
	}
	return gw.attachPayloads(ref, p)
}
