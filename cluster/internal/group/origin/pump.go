package origin

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

const (
	// window and windowBytes bound what a pump has sent and has no answer for. A small memory budget lowers the bytes.
	window      = 16 << 10
	windowBytes = 8 << 20
	// maxSpan bounds how many entries there are from the lowest that is not confirmed
	// to the newest that was sent. Targets must remember those above the lowest one.
	// So a target that is gone for long must not fill the memory of the others.
	maxSpan = 256 << 10
	// pageSize is how many entries are read from the machine at once.
	pageSize = 512
	// reportEvery and reportMax say when the machine is told what is confirmed.
	// Only a retained publish may wait for a report, and is reported at once.
	reportEvery = 50 * time.Millisecond
	reportMax   = 4096
	// reportBytes makes a report urgent, because the shares of a shard wait while too many bytes are unconfirmed.
	reportBytes = 2 << 20
	// maxReports is how many reports may be in flight while retained publishes are confirmed.
	maxReports = 8
)

// Pump sends what a shard's machine originated: QoS 2 and relayed messages, wills, and commands for other
// shards. It runs at the shard's leader, sends in order, and reports to the machine what every target has
// confirmed. A new leader sends again what is not reported, and the targets skip what they have applied.
//
// Each target first applies the entries in the order of their sequence numbers. A lane keeps
// what it was given, in order, until the lane is reset. After a reset the pump waits for an
// answer to everything under way. Then it sends again, in order, what is not confirmed.
type Pump struct {
	// TellLater proposes a report that nobody waits for, and may delay it until the shard's next entry. It is set
	// before Run. The default is the tell of NewPump.
	TellLater func(cmds []byte, done func(error))
	// Memory is the budget of the node, or nil. It is set before Run, and mu guards it from then on.
	Memory *resource.Budget

	shard   uint32
	machine Source
	node    Node
	tell    func(cmds []byte, done func(error)) // puts commands into the shard's own log
	wake    chan struct{}                       // capacity 1
	ended   chan struct{}                       // closed when Run returns

	// Owned by the pump's goroutine.
	cursor  uint64 // highest sequence that was sent
	inc     uint64 // incarnation of the lanes that are sent to, 0 = find out
	tried   uint64 // highest sequence that this pump or an earlier leader may have sent
	scratch []byte
	queues  keyQueues
	// The entries up to heldUpTo had been read at heldAt, when the node could not route them.
	heldUpTo uint64
	heldAt   time.Time

	mu        sync.Mutex
	items     []item // by sequence: entries that were read and not forgotten
	high      uint64 // the highest sequence that was ever in items; a lower one that is missing there is done
	open      int    // the first of items that is neither confirmed nor handed over
	forgotten int    // how many of items the machine has forgotten
	underWay  int    // how many are under way, and their bytes
	bytes     int
	overdue   overdue
	failed    bool // a lane was reset: send again
	failures  int  // how many of items are in stateFailed
	retryAt   time.Time
	read      uint64 // everything up to here was read from the machine at least once
	gated     []uint64
	gates     map[uint32]*gate
	waiters   []waiter                      // by sequence
	lastRelay map[command.SessionKey]uint64 // by topic: the newest relayed message that is not forgotten
	watchers  map[uint64]chan struct{}      // by sequence: the calls of WaitRouted
	pause     pause                         // of a backup

	confirmed      []uint64 // the entries that are confirmed and not reported to the machine
	confirmedSince time.Time
	confirmedBytes int
	urgent         bool // one of them is a retained publish, or they have reportBytes
	reports        int  // how many OriginDone commands are in flight
}

// Source is the shard's machine, as far as a pump needs it.
type Source interface {
	// Origins may return fewer entries than limit although there are more.
	Origins(after uint64, limit int) []state.Originated
	OriginLow() uint64
}

// Node is the node on which a pump runs, as far as the pump needs it.
type Node interface {
	// OriginLanes is the incarnation of the node's lanes, 0 if it has none.
	OriginLanes() uint64
	// MayRoute reports whether a message may leave now: the node holds its
	// lease, knows all routes, and restores no backup.
	MayRoute() bool
	// RouteOrigin sends a message to everybody who subscribes to its topic. o.Shard is the pump's shard, which
	// has the payload. key.Shard differs from it if the message was inherited in a split.
	RouteOrigin(ctx context.Context, o *state.Originated, key command.OriginKey, inc uint64, done func(session.Outcome))
	// ShardOf is the shard in which the session, share or topic with this key lives.
	ShardOf(tenant, key string) uint32
	// SendOrigin puts a command into the lane to a shard. inc is the incarnation that the lane must have.
	SendOrigin(shard uint32, inc uint64, cmd []byte, done lane.DoneFn) error
	// Effective returns when every gateway knows the routes of a shard as they are at index. It also
	// waits for the routes that the shard's originated commands up to gate have changed in other shards.
	Effective(ctx context.Context, shard uint32, index, gate uint64) error
	// Go runs fn on a goroutine that the end of the node waits for.
	Go(fn func())
	// CarryOrigin brings the payload of a command's message from the shard that originated it to another one.
	CarryOrigin(ctx context.Context, from, to uint32, b command.Body) (upload uint64, err error)
}

// item is an entry that was read from the machine, and how far the pump is with it.
type item struct {
	seq      uint64
	bytes    int
	state    itemState
	overdue  bool
	relaying bool // see setRelaying
	sentAt   time.Time
	retained *retainedItem // nil unless the entry is a retained or relayed publish
	done     chan struct{} // closed at the confirmation; nil until a caller waits for that
}

// itemState says how far the pump is with an entry. The values are in the order
// in which an entry reaches them; a failed entry is sent again.
type itemState byte

const (
	stateSent itemState = iota + 1
	stateFailed
	stateFollowing  // its targets have it, but the previous relayed message of its topic is not confirmed
	stateHandedOver // the shard of its topic has it, and has yet to route it
	stateConfirmed
	stateReported  // OriginDone is proposed
	stateForgotten // the machine has forgotten it
)

// waiter waits until the pump has read the entries up to seq.
type waiter struct {
	seq  uint64
	done chan struct{}
}

// gate gathers the commands that wait for the routes of one target shard.
type gate struct {
	index uint64 // highest index at which one of them was applied
	seqs  []uint64
}

// NewPump makes the pump of a shard's leader. tell puts commands into the shard's own log.
func NewPump(shard uint32, mach Source, net Node, tell func([]byte, func(error))) *Pump {
	p := &Pump{
		shard: shard, machine: mach, node: net, tell: tell, wake: make(chan struct{}, 1), ended: make(chan struct{}),
		gates: map[uint32]*gate{}, queues: keyQueues{spawn: net.Go}, TellLater: tell,
	}
	if h, ok := mach.(history); ok {
		p.tried = h.LastOrigin()
	}
	return p
}

// Wake tells the pump that there may be something to send.
func (p *Pump) Wake() {
	select {
	case p.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// Run sends and reports until ctx ends, which it does with the leadership.
func (p *Pump) Run(ctx context.Context) {
	defer close(p.ended)
	defer p.leaveBudget()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		case <-timer.C:
		}
		retry := p.pump(ctx)
		if report := p.report(); report > 0 && (retry == 0 || report < retry) {
			retry = report
		}
		if retry > 0 {
			timer.Reset(retry)
		}
	}
}

// pump sends what is new. It returns 0, or the time after which to try again
// because something is missing whose arrival nobody reports.
func (p *Pump) pump(ctx context.Context) time.Duration {
	if !p.begin() {
		return lane.Retry
	}
	for ctx.Err() == nil {
		room, asked := p.room()
		if room <= 0 {
			return overdueScan
		}
		items, ok := p.page(min(room, pageSize))
		if !ok {
			return 0 // a Cut or a Thaw wakes the pump
		}
		for i := range items {
			if !p.mayRoute(items[i:]) || !p.send(ctx, &items[i]) {
				return lane.Retry
			}
			p.cursor = items[i].Seq
		}
		if len(items) > 0 {
			asked = 0 // there may be more up to there
		}
		p.noteRead(max(p.cursor, asked))
		if len(items) == 0 {
			return 0
		}
	}
	return 0
}

// begin prepares the pump for sending. After a failure it first waits until
// everything under way is answered, and then moves the cursor back. It waits for overdue entries only after a
// reset of the lanes, because they otherwise keep their place in them.
func (p *Pump) begin() bool {
	lanes := p.node.OriginLanes()
	p.mu.Lock()
	defer p.mu.Unlock()
	// This is read under the lock, because the machine forgets an entry before the pump does.
	low := p.machine.OriginLow()
	if _, known := p.findLocked(low); low <= p.high && !known {
		// The machine has an entry again that is older than what was sent: a restore brought it back.
		for i := range p.items {
			p.items[i].release() // the restore has dropped the entry
		}
		p.Memory.AddOverdue(-p.overdue.bytes)
		p.items, p.open, p.forgotten, p.failures, p.gated = nil, 0, 0, 0, nil
		p.underWay, p.bytes, p.confirmed, p.lastRelay, p.overdue = 0, 0, nil, nil, overdue{}
		p.cursor, p.high, p.read, p.heldUpTo = low-1, low-1, low-1, 0
	}
	if p.pause.notice() {
		return false
	}
	if p.failed || p.fullLocked() {
		p.markOverdueLocked()
	}
	if p.failed {
		if p.underWay > 0 || lanes != p.inc && p.overdue.entries > 0 || time.Now().Before(p.retryAt) {
			return false
		}
		p.failed, p.inc = false, 0
		p.queues.forgetFailures()
		if p.open < len(p.items) {
			p.cursor = p.items[p.open].seq - 1
		}
	}
	if p.inc == 0 {
		p.inc = lanes
	}
	return p.inc != 0
}

// room is how many more entries may be sent. asked is the highest sequence that
// somebody waits for: the machine has that entry already, or had it.
func (p *Pump) room() (room int, asked uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed || p.pause.active() || p.fullLocked() {
		return 0, 0
	}
	if n := len(p.waiters); n > 0 {
		asked = p.waiters[n-1].seq
	}
	if h, ok := p.machine.(history); ok && asked > 0 {
		asked = min(asked, h.LastOrigin())
	}
	return window - p.underWay, asked
}

func (p *Pump) findLocked(seq uint64) (int, bool) {
	if n := uint64(len(p.items)); n > 0 { // the newest sequences usually have no gaps
		last := p.items[n-1].seq
		if seq > last {
			return int(n), false
		}
		if back := last - seq; back < n && p.items[n-1-back].seq == seq {
			return int(n - 1 - back), true
		}
	}
	return slices.BinarySearchFunc(p.items, seq, func(it item, s uint64) int {
		switch {
		case it.seq < s:
			return -1
		case it.seq > s:
			return 1
		}
		return 0
	})
}
