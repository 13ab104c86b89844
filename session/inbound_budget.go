package session

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// The work of a publish is measured in bytes: its size, plus deliveryWork for each session that it is queued for.
const (
	deliveryWork = 16
	// relayOverhead is about the memory that a relayed message needs beside its bytes.
	relayOverhead = 512
	// maxSizeWork limits the size that counts, so that large messages are still pipelined.
	maxSizeWork = minBudget / 4
	// minBudget is what a lane keeps in flight, so more would only wait there. maxBudget is a lane's capacity.
	minBudget, maxBudget = 1 << 20, 8 << 20
	// An outcome that takes less than fastestCommit involved no shard. One that takes more than slowestCommit
	// counts as queued, even if the burst has seen no faster one.
	fastestCommit, slowestCommit = time.Millisecond, 200 * time.Millisecond
)

// workBudget limits the work that one connection has in flight, because other clients wait for it in the lanes,
// the Raft logs and the state machines. The connection's mutex guards it.
type workBudget struct {
	used    int32
	extra   int32         // the budget beyond minBudget
	fastest time.Duration // the lowest latency of this burst; 0 outside a burst
}

func (b *workBudget) exhausted() bool { return b.used >= minBudget+b.extra }

// charge adds the work of a publish. A burst begins when that exhausts the budget.
func (b *workBudget) charge(work int32) {
	if b.used += work; b.fastest == 0 && b.exhausted() {
		b.fastest = slowestCommit
	}
}

// release returns the work of a publish. During a burst, the budget grows while that adds little latency, as on
// slow disks and long links, and shrinks when publishes queue up.
func (b *workBudget) release(work int32, latency time.Duration) {
	b.used -= work
	if b.fastest == 0 || latency < fastestCommit {
		return
	}
	if b.fastest = min(b.fastest, latency); latency < min(b.fastest*2, slowestCommit) {
		b.extra = min(b.extra+work/2, maxBudget-minBudget)
	} else {
		b.extra = max(b.extra-work/2, 0)
	}
}

// publishWork is what a publish counts for in the budget of its connection, and beyond 1 in admission control.
type publishWork struct{ bytes, extraCost int32 }

func newPublishWork(size int, sessions uint64) publishWork {
	bytes := uint64(min(size, maxSizeWork))
	return publishWork{
		bytes:     int32(min(bytes+sessions*deliveryWork, maxBudget)),
		extraCost: int32(min(bytes/workPerCost+sessions/deliveriesPerCost, maxBudget/workPerCost)),
	}
}

func (w publishWork) cost() int { return 1 + int(w.extraCost) }

// workOf returns the work of a message. It is zero for a QoS 0 message that costs neither a commit nor a queue entry.
func (in *inbound) workOf(m *command.Message, size int) publishWork {
	sessions := in.be.Publisher.FanOut(in.params.ident.Tenant, m)
	if sessions >= 2*deliveriesPerCost {
		in.cfg.Admission.NoteFanOut()
	}
	switch { // a QoS 0 publisher may reconnect without waiting, and a takeover discards unread publishes
	case m.ViaShard: // it stays in memory until it is routed, so it gets the largest budget
		size = (size + relayOverhead) / (maxBudget / minBudget)
	case m.QoS == 0:
		size = 0
	}
	return newPublishWork(size, sessions)
}

// chargeLocked adds a publish to the budget. It runs on the reader.
func (in *inbound) chargeLocked(work int32) {
	if in.budget.used == 0 && !in.overBudget { // the client has paused, so its burst is over
		in.budget = workBudget{}
	}
	in.budget.charge(work)
	in.overBudget = in.budget.exhausted()
}

// releaseLocked removes a publish that arrived at the given time from the budget.
func (in *inbound) releaseLocked(work int32, at int64) {
	if in.budget.fastest == 0 { // the reader is not waiting, and the latency is not needed
		in.budget.release(work, 0)
		return
	}
	in.budget.release(work, time.Duration(in.now()-at))
	in.life.broadcastLocked()
}

// chargeQoS0 adds a QoS 0 publish to the budget, and returns the callback for its outcome. If the publish was
// admitted, it also takes a ticket.
func (in *inbound) chargeQoS0(work publishWork, admitted bool) func(Outcome) {
	at, ticket := in.now(), admission.Ticket{}
	if admitted {
		ticket = in.takeTicket(work, at)
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.chargeLocked(work.bytes)
	inFlight := in.qos0InFlight.Add(1)
	in.chargedQoS0, in.inQoS0Burst = true, admitted && (inFlight > shortBurst || in.inQoS0Burst && inFlight > 1)
	return func(Outcome) {
		in.qos0InFlight.Add(-1)
		in.cfg.Admission.Release(&ticket)
		in.mu.Lock()
		defer in.mu.Unlock()
		in.releaseLocked(work.bytes, at)
	}
}

// mustWaitForBudget reports whether the reader has to call waitBudget before the next publish.
func (in *inbound) mustWaitForBudget() bool {
	if !in.overBudget {
		return false
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.overBudget = in.budget.exhausted()
	return in.overBudget
}

// waitBudget blocks while the budget is exhausted. It returns false if the connection is closing.
func (in *inbound) waitBudget() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.life.waitLocked(func() bool { return !in.life.isClosing() && in.budget.exhausted() })
	return !in.life.isClosing()
}

// beginQoS0Burst notes that a QoS 0 publish waits for admission.
func (in *inbound) beginQoS0Burst() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.inQoS0Burst = true
}

// qos0Burst reports whether the budget or admission control has slowed down a connection's QoS 0 publishes, and
// whether the connection is still working on its input.
func (c *Conn) qos0Burst() (throttled, busy bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := &c.inbound.budget
	return c.inbound.inQoS0Burst || c.inbound.chargedQoS0 && b.fastest != 0, !c.life.isEnding() && (b.used > 0 || !c.keepAlive.Waiting())
}

// awaitBurst delays a CONNECT, for BackendTimeout at most, while the client's previous connection on this node is in
// a QoS 0 burst. The takeover would discard the unread publishes, and the client does not resend them.
func (c *Conn) awaitBurst() {
	old := c.srv.reg.find(command.SessionKey{Tenant: c.params.ident.Tenant, ClientID: c.params.ident.ClientID})
	if old == nil {
		return
	}
	throttled, busy := old.qos0Burst()
	if !throttled {
		return
	}
	defer c.yieldPlace()()
	for end := time.Now().Add(c.srv.cfg.BackendTimeout); busy && time.Now().Before(end) && c.life.sleep(holdPoll); {
		_, busy = old.qos0Burst()
	}
}
