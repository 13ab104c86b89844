package gateway

import (
	"errors"

	"github.com/flotilla-mqtt/flotilla/cluster/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Messages for connected subscribers that are not served from an inbox travel
// as forwards: one ordered stream from each node to each other node. It is a
// lane whose far end is a node instead of a shard, so the same machinery
// batches, bounds and resends it.

var (
	errForwardGap   = errors.New("forward frame out of sequence")
	errForwardStale = errors.New("forward frame for another incarnation of this node")
	// errTargetGone ends the forwards to a node that is down or was replaced.
	errTargetGone = errors.New("the target node is gone")
)

// forwardHeader stands before the messages of a forward frame.
type forwardHeader struct {
	targetInc uint64 // frames for an incarnation that is gone are void
	sourceInc uint64
	seq       uint64
}

// What a forward holds beside tenant and message.
const (
	// forwardPlain: it is for everybody who has a plain subscription.
	forwardPlain = 1 << iota
	// forwardOrigin: a shard originated it. Its key lets the target skip what an
	// earlier leader has forwarded.
	forwardOrigin
	// forwardPicks: shares that picked this node to give it to one member each.
	forwardPicks
	// forwardQueued: it has QoS 0 and is in inboxes, too, see outgoing.queued.
	forwardQueued
)

// appendForward encodes one message of a forward, raw being what the node is sent of it.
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
	if o.queued {
		flags |= forwardQueued
	}
	b = wire.Uint(wire.Bytes(b, o.tenant), flags)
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

// forwarded is one message of a forward as it came.
type forwarded struct {
	tenant string
	plain  bool
	queued bool
	origin command.OriginKey
	picks  []sharePick
	raw    []byte
}

type sharePick struct{ name, filter string }

func readForwarded(d *wire.Dec, f *forwarded) {
	f.tenant = d.String()
	flags := d.Uint()
	f.plain, f.queued = flags&forwardPlain != 0, flags&forwardQueued != 0
	f.origin, f.picks = command.OriginKey{}, f.picks[:0]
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

// sealForward is the seal of a forward lane.
func sealForward(targetInc uint64) func(command.BatchHeader, *lane.Batch) []byte {
	return func(h command.BatchHeader, b *lane.Batch) []byte {
		out := make([]byte, 0, len(b.Body)+32)
		out = wire.Uint(out, targetInc)
		out = wire.Uint(out, h.Incarnation)
		out = wire.Uint(out, h.Seq)
		return append(out, b.Body...)
	}
}
