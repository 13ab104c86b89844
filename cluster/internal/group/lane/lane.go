package lane

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// BatchBytes is the size at which a batch is closed.
	BatchBytes = 64 << 10
	// maxReusedBuffer is the largest buffer that a sealed batch passes on to the next one.
	maxReusedBuffer = 2 * BatchBytes
	// maxConnects is the number of CONNECTs at which a batch is closed. The result of a CONNECT contains all
	// subscriptions of its session, and the results of a batch must fit into one reply.
	maxConnects = 128
	// window is the maximum number of batches in flight, unless nodes are far apart (distance.go).
	window = 16
	// eagerBatches is the number of batches in flight from which a small batch is no longer sent immediately.
	// It then waits until it is full, a reply arrives, or the delay from pace.go expires.
	eagerBatches = 2
	// maxBytes is the capacity of a lane. A full lane blocks its publishers, which applies TCP backpressure.
	maxBytes = 8 << 20
	// maxParts is the maximum number of payload parts in flight. Each part fills a batch, so with more of
	// them other commands would wait longer than one commit.
	maxParts = 2
	// AckDelay is how long acknowledgements are batched, unless a command is sent earlier. Nothing waits for
	// them: the subscriber's in-flight window is already free, and losing one with its node only causes a
	// redelivery. A shorter delay means more entries, and each entry costs three fsyncs.
	AckDelay = 100 * time.Millisecond
	// ShareAckDelay replaces AckDelay for a member of a shared subscription whose window has no room to spare.
	// That window is freed only when the subscription's shard learns of the acknowledgements.
	ShareAckDelay = 10 * time.Millisecond
	// windowParts divides a member's window. Acknowledgements that free one part are sent without further delay.
	windowParts = 4
	// ackMax is the number of acknowledgements that are sent without further delay.
	ackMax = 1024
	// ackBytes is the size of acknowledgements at which a batch is closed. While a shard has no leader, those
	// of all sessions accumulate.
	ackBytes = 512 << 10
	// Retry is the delay before a failed batch is resent, unless a new leader is known sooner.
	Retry = 20 * time.Millisecond
	// offerTimeout is how long a QoS 0 message waits for capacity in a full lane. It applies backpressure to
	// a publisher that is faster than the lane. Otherwise the publisher would only speed up, and most of its
	// messages would be read, matched and encoded just to be dropped.
	offerTimeout = 250 * time.Millisecond
	// sweepEvery is how often the lane looks for commands that are past their deadline.
	sweepEvery = 250 * time.Millisecond
)

// DoneFn receives the outcome of one command: its result and the log index at which it was applied, or an
// error if the outcome is unknown.
type DoneFn func(res command.Result, index uint64, err error)

// Sender carries one sealed batch to the leader of the shard. It calls done
// exactly once. An error means that the batch may or may not be applied.
type Sender interface {
	SendBatch(shard uint32, batch []byte, done func(command.BatchResult, uint64, error))
}

// sealFn returns the encoded batch, including its header. It must copy the bytes, because the lane reuses
// Body for the next batch.
type sealFn func(h command.BatchHeader, b *Batch) []byte

// Batch is a sequence of commands that is sent and applied as a unit.
type Batch struct {
	seq       uint64
	Body      []byte // encoded commands
	sealed    []byte // header + body, set when first sent
	size      int    // size of the commands, counted against Capacity
	count     int    // number of commands, set when first sent
	dones     []DoneFn
	createdAt time.Time
	sentAt    time.Time // when it was last sent
	applied   bool
	expired   bool // the callers were told that the outcome is unknown
	// kept lists the positions of the commands whose callers wait without a timeout.
	kept []int
	acks map[command.SessionRef]*pendingAck
	// ackBytes estimates the encoded size of the acknowledgements.
	ackBytes int
	// ackOrder are the acknowledgements in the order in which SealBatch encoded them.
	ackOrder []*pendingAck
	// lateDones receive an outcome that arrives after the caller timed out, keyed by the position of the
	// command. Only commands that must then be undone have one.
	lateDones map[int]DoneFn
	// due is until when all commands may linger in the lane, and leaderLinger for how long on the leader.
	due          time.Time
	leaderLinger time.Duration
	frees        float32 // see AddSettlement
}

// Lane is the ordered stream of commands from this node to one shard. A batch keeps its sequence
// number when it is sent again, so the state machine applies it once (I2, I4).
type Lane struct {
	Shard  uint32
	node   string
	sender Sender
	seal   sealFn
	met    *Metrics
	// generation and slots are those of the shard. A split replaces the lane; see Fork.
	generation uint32
	slots      command.SlotRange
	// Stale is called when the shard replies that it considers this incarnation of the node lost. It may be
	// nil.
	Stale func(incarnation uint64)
	// Capacity returns the bytes at which the lane is full. It must not block. The default is maxBytes.
	Capacity func() int
	// Distance returns the round-trip time between nodes, with which the window grows. It must not block, and may be nil.
	Distance func() time.Duration
	// Overdue returns how long a reply may take before the lane resends. It must not block. If it is nil, that is half of
	// the time for which callers wait.
	Overdue func() time.Duration
	// Whole means that the receiver confirms a batch as a whole, without a result per command.
	Whole bool
	// giveUpAfter is how long a caller waits for an outcome while no batch completes (I26).
	giveUpAfter time.Duration
	wake        chan struct{} // capacity 1: the sender goroutine has work
	changed     chan struct{} // capacity 1: a leader may be known now
	turn        chan struct{} // capacity maxParts: a semaphore for the payload parts in flight
	completed   atomic.Uint64 // see Progress

	Mu         sync.Mutex
	inc        uint64        // incarnation, 0 = the lane is closed to new commands
	nextSeq    uint64        // sequence of the next batch to seal
	ackedSeq   uint64        // all batches up to this sequence have completed
	retiredAt  time.Time     // when ackedSeq last rose
	Open       *Batch        // collects new commands
	full       []*Batch      // closed by size, not sealed
	sent       []*Batch      // sealed and not yet completed, in order
	unsent     int           // how many at the end of sent must be sent (again)
	gen        uint64        // counts recoveries; failures of an older generation are ignored
	Recovering bool          // backing off before a resend
	bytes      int           // held in open, full and sent
	space      chan struct{} // closed when capacity is freed
	stuck      bool          // an OfferWith timed out; later ones do not wait until capacity is freed
	ackDue     time.Time     // when the pending acknowledgements are due; zero if there are none
	ackCount   int           // number of pending acknowledgements
	urgentAck  bool          // a caller or a window waits until an acknowledgement is committed
	pace       pacer
	growth     growth
	arrivals   arrivals
	delay      admission.CommitDelay
	congested  bool    // see SetCongested
	heirs      []*Lane // set once the lane has forked
}

// New returns a lane to a shard that sends through s. It accepts no commands until Reset gives it an
// incarnation. When no batch has completed for giveUp, callers are told that their outcome is unknown.
func New(shard uint32, node string, s Sender, seal sealFn, giveUp time.Duration, m *Metrics) *Lane {
	return &Lane{
		Shard: shard, node: node, sender: s, seal: seal, met: m, giveUpAfter: giveUp,
		wake: make(chan struct{}, 1), changed: make(chan struct{}, 1), turn: make(chan struct{}, maxParts),
		space: make(chan struct{}), Open: new(Batch), Capacity: func() int { return maxBytes },
	}
}

// Reset restarts the lane at sequence 1 under the given incarnation of the node. Pending commands fail with
// why.
func (l *Lane) Reset(incarnation uint64, why error) {
	l.Mu.Lock()
	var lost []DoneFn
	for _, b := range l.batchesLocked() {
		lost = append(lost, b.takeDones(true)...)
	}
	l.inc, l.nextSeq, l.ackedSeq = incarnation, 1, 0
	l.Open, l.full, l.sent, l.unsent = new(Batch), nil, nil, 0
	l.gen++
	l.Recovering, l.bytes, l.ackDue, l.ackCount, l.urgentAck = false, 0, time.Time{}, 0, false
	l.freeSpaceLocked()
	heirs := l.heirs
	l.Mu.Unlock()
	for _, h := range heirs {
		h.Reset(incarnation, why)
	}
	for _, done := range lost {
		done(command.Result{}, 0, why)
	}
}

func (l *Lane) batchesLocked() []*Batch {
	all := append([]*Batch(nil), l.sent...)
	all = append(all, l.full...)
	return append(all, l.Open)
}

// noteLate records the late callback of the next command, if it has one.
func (b *Batch) noteLate(late DoneFn) {
	if late == nil {
		return
	}
	if b.lateDones == nil {
		b.lateDones = map[int]DoneFn{}
	}
	b.lateDones[len(b.dones)] = late
}

// takeDones removes and returns the pending callbacks. It includes those of kept commands only if all is set.
func (b *Batch) takeDones(all bool) []DoneFn {
	var out []DoneFn
	kept := b.kept
	for i, d := range b.dones {
		if len(kept) > 0 && kept[0] == i {
			kept = kept[1:]
			if !all {
				continue
			}
		}
		if d != nil {
			out = append(out, d)
			b.dones[i] = nil
		}
	}
	for _, a := range b.acks {
		for _, d := range a.dones {
			out = append(out, func(_ command.Result, _ uint64, err error) { d(err) })
		}
		a.dones = nil
	}
	return out
}

// Run sends batches until the lane forks or ctx is done. In that case pending commands fail with ErrStopped.
func (l *Lane) Run(ctx context.Context) { l.RunUntil(ctx, local.ErrStopped) }

// Fail fails all pending commands with why, and closes the lane to new commands.
func (l *Lane) Fail(why error) { l.Reset(0, why) }

// SampleDelay returns how long the lane's batches have waited in queues since the previous call.
func (l *Lane) SampleDelay() admission.Sample {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return l.delay.Sample(len(l.sent) > 0)
}

// SetCongested says whether commands queue up on this node. A batch that is not full then waits for the previous
// reply, because fewer and larger batches cost less.
func (l *Lane) SetCongested(congested bool) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	l.congested = congested
}

// Queued returns the size of the commands in the lane.
func (l *Lane) Queued() int {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return l.bytes
}
