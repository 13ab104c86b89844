package gateway

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// willPatience is how long a CONNACK waits for the wills of earlier connections. After that only publishes to
// their topics wait, so that an unreachable subscriber of a will does not lock the client out.
const willPatience = 2 * time.Second

// storedPatience replaces willPatience for a will that the shard of its topic has.
const storedPatience = 250 * time.Millisecond

// pendingWill is a will that has not reached all its subscribers.
type pendingWill struct {
	seq   uint64
	topic string
	// stored means that the shard of the topic has it, and routes later retained messages after it.
	stored bool
}

// awaitWills waits for a client's wills up to the origin sequence last, and returns those that are still in
// flight after willPatience, or after storedPatience if they are stored.
func (gw *Gateway) awaitWills(ctx context.Context, shard uint32, ref command.SessionRef, last uint64) ([]pendingWill, error) {
	if last == 0 {
		return nil, nil
	}
	for end := time.Now().Add(willPatience); ; {
		body := wire.Uint(wire.Ref(wire.Uint(nil, uint64(shard)), ref), last)
		body = wire.Bool(wire.Uint(body, uint64(max(0, time.Until(end).Milliseconds()))), true)
		resp, err := gw.groups.AskLeader(ctx, shard, wire.AskWills, body)
		if err == nil {
			return decodeWills(resp)
		}
		if local.Sleep(ctx, lane.Retry) != nil {
			return nil, fmt.Errorf("%w: wait for the previous will: %w", session.ErrUnavailable, err)
		}
	}
}

func decodeWills(resp []byte) (wills []pendingWill, err error) {
	if local.Planted("connack-before-will") {
		return nil, nil
	}
	d := wire.Dec{B: resp}
	for len(d.B) > 0 && !d.Bad {
		wills = append(wills, pendingWill{seq: d.Uint(), topic: d.String(), stored: d.Bool()})
	}
	return wills, d.Err()
}

// answerWills handles wire.AskWills on the leader of a shard.
func (gw *Gateway) answerWills(ctx context.Context, d *wire.Dec) (resp []byte, err error) {
	l, ref, last, ms := gw.groups.Leading(uint32(d.Uint())), d.Ref(), d.Uint(), d.Uint()
	d.Bool() // always true
	if d.Err() != nil || l == nil {
		return nil, local.ErrNoLeader
	}
	wills, ok := l.State.WillsInFlight(ref.SessionKey, last)
	if !ok {
		return nil, local.ErrNoLeader
	}
	for end := time.Now().Add(time.Duration(ms) * time.Millisecond); len(wills) > 0; {
		w := wills[0]
		brief, cancel := context.WithTimeout(ctx, min(storedPatience, time.Until(end)))
		err := l.Origins.WaitOne(brief, w.Seq)
		late := brief.Err() != nil && ctx.Err() == nil
		cancel()
		switch stored := l.Origins.HandedOver(w.Seq); {
		case err == nil:
		case !late:
			return nil, err
		case !stored && time.Now().Before(end):
			continue
		default:
			resp = wire.Bool(wire.Bytes(wire.Uint(resp, w.Seq), w.Topic), stored)
		}
		wills = wills[1:]
	}
	return resp, nil
}
