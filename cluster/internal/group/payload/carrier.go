package payload

import (
	"context"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Carrier brings large payloads to shards and nodes, and reads them from shards.
type Carrier struct {
	*local.Node
	peers    *ask.Peers
	groups   *group.Set
	arrivals *arrivals
	spool    *spool
	shared   sharedUploads
	diskLow  func() bool

	uploads atomic.Uint64 // numbers the payloads that this process sends
}

// Open deletes the files that an earlier process has left, and returns a Carrier.
func Open(peers *ask.Peers, groups *group.Set) *Carrier {
	pc := &Carrier{Node: groups.Node, peers: peers, groups: groups, diskLow: func() bool { return false }}
	pc.spool = newSpool(pc.Node, &groups.SmallEntries)
	pc.shared.of = map[sharedKey]*sharedUpload{}
	pc.arrivals = newArrivals(pc.NewFile)
	return pc
}

// Connect must be called before the node serves. diskLow reports whether any store is short of disk space.
// evicted is called after files were evicted, and disconnects the clients that were to get their payloads.
func (pc *Carrier) Connect(diskLow func() bool, evicted func()) {
	pc.diskLow, pc.spool.evicted = diskLow, evicted
}

// FileBytes returns the size of all payload files.
func (pc *Carrier) FileBytes() int64 { return pc.spool.bytes() }

// Register names the questions that a Carrier answers.
func (pc *Carrier) Register(q *wire.Questions) {
	q.Handle(wire.AskPayload, func(_ context.Context, d *wire.Dec) ([]byte, error) { return pc.answerPayload(d) })
	q.Handle(wire.AskPart, func(_ context.Context, d *wire.Dec) ([]byte, error) {
		return nil, pc.arrivals.answerPart(d.From, d)
	})
}

// NextUpload returns the number for one call of Upload or Bring.
func (pc *Carrier) NextUpload() uint64 { return pc.uploads.Add(1) }

// Claim gives a forwarded message the payload that its node has brought. It reports whether that is whole.
func (pc *Carrier) Claim(from string, inc uint64, m *command.Message) bool {
	return pc.arrivals.take(from, inc, m)
}
