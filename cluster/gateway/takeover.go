package gateway

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cluster/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Who loses a session is told by an effect of the shard's machine. Where it has no replica that is one message of the shard's
// leader, which may be lost with a link, or with the leader itself. A session with an inbox finds out when it fetches; the others
// would go on for as long as their client does. So their node asks whose they are (I9).

const (
	// overEvery is how often a node asks for its connections.
	overEvery = 2 * time.Second
	// overBytes ends one question: about 2,000 sessions.
	overBytes = 64 << 10
)

// kick closes a connection that has lost its session. One that was taken over ends without a Disconnect: what is known of it goes here.
func (gw *Gateway) kick(ref command.SessionRef, code mqtt.ReasonCode) {
	gw.sharers.drop(ref)
	gw.server.Kick(ref.SessionKey, ref.Epoch, code)
}

// WatchTakeovers ends connections whose session is over, though nobody has said so.
func (gw *Gateway) WatchTakeovers() {
	for local.Sleep(gw.Ctx, overEvery) == nil {
		if gw.groups.View().FeatureLevel >= local.FeatureOver && !gw.groups.ServesAll() {
			gw.endOver(func(shard uint32) bool { return gw.groups.ServingReplica(shard) == nil })
		}
	}
}

// endOver closes the connections of the shards that match whose session has another owner by now, or has ended.
func (gw *Gateway) endOver(match func(shard uint32) bool) {
	shards := map[uint32][]command.SessionRef{}
	gw.server.EachSession(func(ref command.SessionRef) {
		if shard := gw.groups.SessionShard(ref.SessionKey); match(shard) {
			shards[shard] = append(shards[shard], ref)
		}
	})
	var wg sync.WaitGroup // a shard without a leader keeps no other one waiting
	for shard, refs := range shards {
		wg.Go(func() {
			for len(refs) > 0 {
				asked, over, err := gw.askOver(shard, refs)
				if err != nil {
					gw.Log.Debug("nobody says whose sessions these are", zap.Uint32("shard", shard), zap.Error(err))
					return // the next round asks again
				}
				for _, i := range over {
					gw.kick(refs[i], mqtt.SessionTakenOver)
				}
				refs = refs[asked:]
			}
		})
	}
	wg.Wait()
}

// Resume makes up for the effects that a replica here has skipped: connections whose session is over end, the others look at their inbox.
func (gw *Gateway) Resume(id uint32, mach *state.Shard) {
	var refs []command.SessionRef
	gw.server.EachSession(func(ref command.SessionRef) {
		if gw.groups.SessionShard(ref.SessionKey) == id {
			refs = append(refs, ref)
		}
	})
	for _, ref := range refs {
		if mach.Over(ref) {
			gw.kick(ref, mqtt.SessionTakenOver)
		} else {
			gw.server.Wake(ref.SessionKey, ref.Epoch)
		}
	}
}

// askOver asks the shard's leader for the first of refs: how many it asked for, and which of them are over.
func (gw *Gateway) askOver(shard uint32, refs []command.SessionRef) (asked int, over []int, err error) {
	body := wire.Uint(nil, uint64(shard))
	for asked < len(refs) && len(body) < overBytes {
		body = wire.Ref(body, refs[asked])
		asked++
	}
	ctx, cancel := context.WithTimeout(gw.Ctx, ask.Brief)
	defer cancel()
	resp, err := gw.groups.AskLeader(ctx, shard, wire.AskOver, body)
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

// answerOver says which of the sessions in a question are over, by their place in it.
func (gw *Gateway) answerOver(d *wire.Dec) ([]byte, error) {
	l := gw.groups.Leading(uint32(d.Uint()))
	if l == nil {
		return nil, local.ErrNoLeader
	}
	var over []byte
	for i := uint64(0); len(d.B) > 0; i++ {
		if ref := d.Ref(); !d.Bad && l.State.Over(ref) {
			over = wire.Uint(over, i)
		}
	}
	return over, d.Err()
}
