package publish

import (
	"context"
	"hash/maphash"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Flow is the messages of one connection. It is finished when the connection has ended and each of them has an
// outcome. The connection's will and the client's next connection wait for that, unless the flow is skipped.
type Flow struct {
	flows         *Flows
	client, epoch uint64
	holds         atomic.Int32 // one for each Hold and each strand
	unsent        atomic.Int32 // one for each Hold, including that of the open connection
	Connection
	// failure is the first outcome after which the client resends a message.
	failure atomic.Pointer[session.Outcome]
	end     *flowEnd // guarded by flows.mu; nil until the connection ends

	mu sync.Mutex
	// relayed has the hashes of the topics on which a QoS 0 message has taken the path Relay, up to maxKeptTopics. A
	// collision only sends a message on the slower path.
	relayed map[uint64]bool
}

// flowEnd is the state of a flow whose connection has ended.
type flowEnd struct {
	reached [Finished + 1]chan struct{} // closed at each Milestone
	sentAt  time.Time                   // the end of the connection, or when it last had unsent messages
}

// Milestone is what a flow reaches after its connection has ended.
type Milestone byte

const (
	// Passable means that the will and the client's next connection need not wait: the flow is finished or skipped.
	Passable Milestone = iota
	// Finished means that no message is in flight.
	Finished
)

// Connection is what a Flow needs to know about its client.
type Connection struct {
	// ResendsRefused means that a refusal closes the connection, as it does before MQTT 5.
	ResendsRefused bool
	// HasWill means that the end of the connection may publish a will.
	HasWill bool
}

// Hold counts a message that has yet to be sent, until Release, which must follow in any case. It returns false if it
// comes too late.
func (f *Flow) Hold() bool {
	if f != nil {
		f.unsent.Add(1)
	}
	return f.hold()
}

// Release ends a Hold.
func (f *Flow) Release() {
	if f != nil {
		f.unsent.Add(-1)
	}
	f.release()
}

func (f *Flow) hold() bool { return f == nil || f.holds.Add(1) > 1 }

func (f *Flow) release() {
	if f != nil && f.holds.Add(-1) == 0 {
		f.finish()
	}
}

// ViaShard reports whether a non-retained QoS 0 message follows an earlier one through the shard of its topic. It
// would otherwise have to wait in the memory of each connection whose session queue still has that one.
func (f *Flow) ViaShard(topic []byte) bool {
	if f == nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.relayed != nil && (f.relayed[maphash.Bytes(f.flows.seed, topic)] || f.relayed[allTopics])
}

// A relayed message that enters the session queues may still wait there after its outcome, so its topic keeps
// that path. A flow that can remember no more topics uses it for all.
const maxKeptTopics, allTopics = 16 << 10, 0

// keepRelayed keeps the topic of a relayed QoS 0 message on that path.
func (f *Flow) keepRelayed(m *Message) {
	if f == nil || m.QoS > 0 || m.Plan.path != Relay {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	topic := maphash.Bytes(f.flows.seed, m.Topic)
	if f.relayed == nil {
		f.relayed = map[uint64]bool{}
	} else if len(f.relayed) >= maxKeptTopics && !f.relayed[topic] {
		topic = allTopics
	}
	f.relayed[topic] = true
}

// Flows holds the unfinished flows of a node. End, Pending and Await also cover the client's earlier connections.
type Flows struct {
	seed     maphash.Seed
	mu       sync.Mutex
	byClient map[uint64][]*Flow // a hash takes less memory than a client ID
	blocking map[*Flow]struct{} // those that have ended and are not Passable
}

// NewFlows returns an empty Flows.
func NewFlows() *Flows {
	return &Flows{seed: maphash.MakeSeed(), byClient: map[uint64][]*Flow{}, blocking: map[*Flow]struct{}{}}
}

// Open starts the flow of a connection. End must follow.
func (fs *Flows) Open(ref command.SessionRef, c Connection) *Flow {
	f := &Flow{flows: fs, client: maphash.Comparable(fs.seed, ref.SessionKey), epoch: ref.Epoch, Connection: c}
	f.Hold()
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.byClient[f.client] = append(fs.byClient[f.client], f)
	return f
}

// find returns the flows that match, which runs under the lock.
func (fs *Flows) find(ref command.SessionRef, match func(*Flow) bool) (found []*Flow) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for _, f := range fs.byClient[maphash.Comparable(fs.seed, ref.SessionKey)] {
		if f.epoch <= ref.Epoch && match(f) && !planted("will-ignores-flow") {
			found = append(found, f)
		}
	}
	return found
}

// Of returns the flow of a connection, or nil if it has none.
func (fs *Flows) Of(ref command.SessionRef) *Flow {
	if found := fs.find(ref, func(f *Flow) bool { return f.epoch == ref.Epoch }); found != nil {
		return found[0]
	}
	return nil
}

// End notes that a connection is closed, and reports whether messages are still in flight. After limit, their
// outcome counts as unknown (U1). End may be repeated.
func (fs *Flows) End(ref command.SessionRef, limit time.Duration) (unfinished bool) {
	for _, f := range fs.find(ref, (*Flow).endLocked) {
		if f.Release(); f.holds.Load() > 0 {
			time.AfterFunc(limit, f.finish)
		}
	}
	return fs.Pending(ref, Finished)
}

// Pending reports whether a connection that has ended has yet to reach a milestone.
func (fs *Flows) Pending(ref command.SessionRef, m Milestone) bool {
	return fs.find(ref, m.pendingLocked) != nil
}

func (m Milestone) pendingLocked(f *Flow) bool {
	_, blocking := f.flows.blocking[f]
	return blocking || m == Finished && f.end != nil
}

func (f *Flow) endLocked() (first bool) {
	if first = f.end == nil; first {
		f.end = &flowEnd{sentAt: time.Now(), reached: [...]chan struct{}{make(chan struct{}), make(chan struct{})}}
		f.flows.blocking[f] = struct{}{}
	}
	return first
}

// SkipAfter makes the flows Passable that have sent their last message that long ago. Their messages in flight may then
// be overtaken (U1). It returns the longest such time of those that remain, and whether there are any.
func (fs *Flows) SkipAfter(limit time.Duration) (longest time.Duration, more bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	now := time.Now()
	for f := range fs.blocking {
		if f.unsent.Load() > 0 {
			f.end.sentAt = now
		}
		if waited := now.Sub(f.end.sentAt); waited >= limit {
			f.skipLocked()
		} else {
			longest = max(longest, waited)
		}
	}
	return longest, len(fs.blocking) > 0
}

func (f *Flow) skipLocked() {
	if Passable.pendingLocked(f) {
		delete(f.flows.blocking, f)
		close(f.end.reached[Passable])
	}
}

func (f *Flow) finish() {
	fs := f.flows
	fs.mu.Lock()
	defer fs.mu.Unlock()
	list := fs.byClient[f.client]
	if i := slices.Index(list, f); i >= 0 {
		f.holds.Store(math.MinInt32 / 2) // every later Hold is too late, even if messages are still in flight
		f.skipLocked()
		close(f.end.reached[Finished])
		if fs.byClient[f.client] = slices.Delete(list, i, i+1); len(list) == 1 {
			delete(fs.byClient, f.client)
		}
	}
}

// Await waits for the flows that have ended. It reports whether they reached the milestone before ctx was done.
func (fs *Flows) Await(ctx context.Context, ref command.SessionRef, m Milestone) bool {
	for _, f := range fs.find(ref, m.pendingLocked) {
		select {
		case <-f.end.reached[m]:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// DelayWill reports whether a connection has a will, and messages in flight that the will must follow.
func (fs *Flows) DelayWill(ref command.SessionRef) bool {
	return fs.find(ref, func(f *Flow) bool {
		return f.epoch == ref.Epoch && f.HasWill && (Passable.pendingLocked(f) || f.end == nil && f.holds.Load() > 1)
	}) != nil
}
