package gateway

import (
	"errors"
	"math"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/msgtime"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// A forward carries a message to connected subscribers that are not served from a session queue. Each node
// has one ordered stream of forwards to every other node. The stream is a lane whose target is a node instead
// of a shard, so package lane provides batching, limits and retransmission. This file has the encoding.

var (
	errForwardGap   = errors.New("forward frame out of sequence")
	errForwardStale = errors.New("forward frame for another incarnation of this node")
)

// forwardHeader precedes the messages in a forward frame.
type forwardHeader struct {
	targetInc uint64 // frames for an earlier incarnation are rejected
	sourceInc uint64
	seq       uint64
}

// The flags of a forwarded message.
const (
	// forwardPlain means that the message is for all non-shared subscribers.
	forwardPlain = 1 << iota
	// forwardOrigin means that a shard originated the message. Its key follows, so that the target can skip a
	// message that an earlier leader has forwarded.
	forwardOrigin
	// forwardPicks means that a list of shared subscriptions follows. The target delivers to one member of
	// each.
	forwardPicks
	// forwardQueued means that the message has QoS 0 and also goes to session queues.
	forwardQueued
	// forwardStamp means that the moment of routing and Message.LateMS follow.
	forwardStamp
)

// appendForward encodes one message of a forward. raw is the result of sender.encodedFor.
func appendForward(b []byte, o *outgoing, raw []byte, plain bool, picks []*router.ShareRoute) []byte {
	flags := uint64(0)
	if plain {
		flags |= forwardPlain
	}
	if o.origin.Shard != 0 {
		flags |= forwardOrigin
	}
	if len(picks) > 0 {
		flags |= forwardPicks
	}
	if o.Plan.QueuesQoS0() {
		flags |= forwardQueued
	}
	if o.routedAt != 0 {
		flags |= forwardStamp
	}
	b = wire.Uint(wire.Bytes(b, o.Tenant), flags)
	if o.routedAt != 0 {
		b = wire.Uint(wire.Uint(b, uint64(o.routedAt)), uint64(o.LateMS))
	}
	if o.origin.Shard != 0 {
		b = wire.Uint(b, uint64(o.origin.Shard))
		b = wire.Uint(b, o.origin.Seq)
		b = wire.Uint(b, o.origin.Low)
	}
	if len(picks) > 0 {
		b = wire.Uint(b, uint64(len(picks)))
	}
	for _, g := range picks {
		b = wire.Bytes(wire.Bytes(b, g.Name), g.Filter)
	}
	return wire.Bytes(b, raw)
}

// forwarded is one message of a received forward.
type forwarded struct {
	tenant string
	plain  bool
	queued bool
	origin command.OriginKey
	picks  []sharePick
	raw    []byte

	routedAt msgtime.Stamp
	lateMS   int64 // at routedAt
}

type sharePick struct{ name, filter string }

func readForwarded(d *wire.Dec, f *forwarded) {
	f.tenant = d.String()
	flags := d.Uint()
	f.plain, f.queued = flags&forwardPlain != 0, flags&forwardQueued != 0
	f.origin, f.picks = command.OriginKey{}, f.picks[:0]
	if f.routedAt, f.lateMS = 0, 0; flags&forwardStamp != 0 {
		f.routedAt, f.lateMS = msgtime.Stamp(d.Uint()), int64(d.Uint())
	}
	if flags&forwardOrigin != 0 {
		f.origin = command.OriginKey{Shard: uint32(d.Uint()), Seq: d.Uint(), Low: d.Uint()}
	}
	if flags&forwardPicks != 0 {
		for range d.Count() {
			f.picks = append(f.picks, sharePick{name: d.String(), filter: d.String()})
		}
	}
	f.raw = d.Bytes()
}

// sealForward returns the function that turns a batch of a forward lane into a frame.
func sealForward(targetInc uint64) func(command.BatchHeader, *lane.Batch) []byte {
	return func(h command.BatchHeader, b *lane.Batch) []byte {
		out := make([]byte, 0, len(b.Body)+32)
		out = wire.Uint(out, targetInc)
		out = wire.Uint(out, h.Incarnation)
		out = wire.Uint(out, h.Seq)
		return append(out, b.Body...)
	}
}

// lateMS converts a time in ms to Message.LateMS.
func lateMS(ms int64) uint16 { return uint16(min(ms, math.MaxUint16)) }
