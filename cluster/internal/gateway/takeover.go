package gateway

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A node learns from an effect of the shard's machine that a connection has lost its session. A node without
// a replica gets the effect as one message from the leader, which may be lost with the link or the leader. A
// connection with an inbox finds out at its next fetch. An idle one would live as long as its client. So the
// node regularly asks whether its connections still own their sessions. This only frees the socket: the epoch
// and publishGate keep a replaced connection from having any effect (I9).

const (
	// overEvery is how often a node asks about its connections.
	overEvery = 2 * time.Second
	// overBytes bounds one question, to about 2,000 sessions.
	overBytes = 64 << 10
)

// kick closes a connection that has lost its session. No Disconnect follows a takeover, so kick itself
// removes the connection from sharers.
func (gw *Gateway) kick(ref command.SessionRef, code mqtt.ReasonCode) {
	gw.sharers.drop(ref)
	gw.kafkaOpen.Delete(ref)
	gw.server.Kick(ref.SessionKey, ref.Epoch, code)
}

// WatchTakeovers closes connections that have lost their session without being told. It runs until the node
// stops.
func (gw *Gateway) WatchTakeovers() {
	for local.Sleep(gw.Ctx, tick.Until(overEvery)) == nil {
		if !gw.groups.ServesAll() {
			gw.endOver(gw.Ctx, func(_ *group.Routing, shard uint32) bool { return gw.groups.ServingReplica(shard) == nil })
		}
	}
}

// endOver closes each connection whose session has ended or has another owner, in the shards that match.
func (gw *Gateway) endOver(ctx context.Context, match func(r *group.Routing, shard uint32) bool) {
	routing, shards := gw.groups.Routing(), map[uint32][]command.SessionRef{}
	gw.server.EachSession(func(ref command.SessionRef) {
		if shard := routing.SessionShard(ref.SessionKey); match(routing, shard) {
			shards[shard] = append(shards[shard], ref)
		}
	})
	var wg sync.WaitGroup // a shard without a leader must not delay the others
	for shard, refs := range shards {
		wg.Go(func() {
			err := gw.groups.Read(ctx, func(r *group.Routing) (err error) {
				refs, err = gw.endOverOf(ctx, r, refs)
				return err
			})
			if err != nil { // the next round asks again
				gw.Log.Debug("could not check the owners of local sessions", zap.Uint32("shard", shard), zap.Error(err))
			}
		})
	}
	wg.Wait()
}

// endOverOf is endOver for the given connections, which a split may have spread over several shards. After an
// error it returns those that it has not checked.
func (gw *Gateway) endOverOf(ctx context.Context, r *group.Routing, refs []command.SessionRef) ([]command.SessionRef, error) {
	for len(refs) > 0 {
		shard := r.SessionShard(refs[0].SessionKey)
		var own, others []command.SessionRef
		for _, ref := range refs {
			if r.SessionShard(ref.SessionKey) == shard {
				own = append(own, ref)
			} else {
				others = append(others, ref)
			}
		}
		for len(own) > 0 {
			asked, over, err := gw.askOver(ctx, r, shard, own)
			if err != nil {
				return append(own, others...), err
			}
			for _, i := range over {
				gw.kick(own[i], mqtt.SessionTakenOver)
			}
			own = own[asked:]
		}
		refs = others
	}
	return nil, nil
}

// Resume makes up for the effects that a local replica has skipped. It closes the connections that have lost
// their session, and wakes the others.
func (gw *Gateway) Resume(id uint32, mach *state.Shard) {
	routing := gw.groups.Routing()
	if !routing.Has(id) {
		return // the switch to this shard checks its sessions
	}
	var refs, over []command.SessionRef
	gw.server.EachSession(func(ref command.SessionRef) {
		if routing.SessionShard(ref.SessionKey) == id {
			refs = append(refs, ref)
		}
	})
	err := guardOver(mach, routing.Generation(id), func() error {
		for _, ref := range refs {
			if mach.Over(ref) {
				over = append(over, ref)
			}
		}
		return nil
	})
	if err != nil {
		over = nil
		gw.Go(func() { gw.endOver(gw.Ctx, func(_ *group.Routing, shard uint32) bool { return shard == id }) })
	}
	for _, ref := range over {
		gw.kick(ref, mqtt.SessionTakenOver)
	}
	for _, e := range mach.QueueEnds(gw.NodeID) { // only this tells a clean session that it has an inbox
		gw.wake(e.Ref, command.WeakNotice{End: e.WeakEnd}, true)
	}
	for _, ref := range refs {
		gw.server.Wake(ref.SessionKey, ref.Epoch)
	}
}

// guardOver is group.Guard for calls of Over, which would report a session that has moved as ended (I37).
func guardOver(mach *state.Shard, generation uint32, read func() error) error {
	if local.Planted("over-without-generation") {
		return read()
	}
	return group.Guard(mach, generation, read)
}

// askOver asks the shard's leader about as many refs as fit into one question. It returns their number, and
// the indexes of those that have lost their session.
func (gw *Gateway) askOver(ctx context.Context, r *group.Routing, shard uint32, refs []command.SessionRef) (asked int, over []int, err error) {
	body := wire.Uint(nil, uint64(shard))
	for asked < len(refs) && len(body) < overBytes {
		body = wire.Ref(body, refs[asked])
		asked++
	}
	ctx, cancel := context.WithTimeout(ctx, ask.Brief)
	defer cancel()
	resp, err := r.AskLeader(ctx, shard, wire.AskOver, body)
	if err != nil {
		return 0, nil, err
	}
	d := wire.Dec{B: resp}
	for len(d.B) > 0 {
		i := d.Uint()
		if d.Bad || i >= uint64(asked) {
			return 0, nil, wire.ErrMalformed
		}
		over = append(over, int(i))
	}
	return asked, over, nil
}

// answerOver says which of the sessions in a question are over, by their place in it. The read is
// linearizable, because paused publishes resume on the strength of it.
func (gw *Gateway) answerOver(ctx context.Context, d *wire.Dec) ([]byte, error) {
	shard := uint32(d.Uint())
	l, g := gw.groups.Leading(shard), gw.groups.Group(shard)
	if l == nil || g == nil {
		return nil, local.ErrNoLeader
	}
	index, err := g.ReadIndex(ctx)
	if err == nil {
		err = g.WaitApplied(ctx, index)
	}
	if err != nil {
		return nil, err
	}
	var over []byte
	err = guardOver(l.State, group.Expected(ctx), func() error {
		for i := uint64(0); len(d.B) > 0; i++ {
			if ref := d.Ref(); !d.Bad && l.State.Over(ref) {
				over = wire.Uint(over, i)
			}
		}
		return d.Err()
	})
	return over, err
}
