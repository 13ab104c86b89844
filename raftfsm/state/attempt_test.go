package state_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func ackFailed(ref command.SessionRef, seq uint64, why command.Failure) []byte {
	return command.AppendAck(nil, &command.Ack{Ref: ref, Done: command.AppendSeq(nil, seq), Failure: why})
}

// wantAttempt checks that a connection may send just one job, and returns its sequence.
func (r *rig) wantAttempt(ref command.SessionRef, job string, attempt uint32) uint64 {
	r.t.Helper()
	seq := r.wantJobs(ref, job)
	if page, _ := r.s.Fetch(ref, 0, 1, 1); page.Deliveries[0].Msg.Attempt != attempt {
		r.t.Fatalf("%s has attempt %d, want %d", job, page.Deliveries[0].Msg.Attempt, attempt)
	}
	return seq
}

func TestAttemptsCountUnlessTheBrokerEndsThem(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{DeliveryLimit: 4, RetryDelayS: 10}, "a")
	for _, cause := range []string{"drain", "unavailable", "admin", "shutdown"} {
		ref := r.worker("w")
		r.routed(closedBy(ref, cause, r.wantAttempt(ref, "a", 1)))
	}
	r.routed(closedBy(r.worker("w"), "network", 0)) // before it was sent
	ref := r.worker("w")
	for i, cause := range []string{"client", "takeover", "keep_alive", "network"} {
		r.routed(closedBy(ref, cause, r.wantAttempt(ref, "a", uint32(i+1))))
		ref = r.worker("w")
		r.submit("other")
		r.routed(ack(ref, 0, r.wantAttempt(ref, "other", 1)))
		r.wantKicks(10_000<<i-100, 0)
		r.wantJobs(ref)
		r.wantKicks(5000<<i+200, 0)
	}
	r.wantQueued(true, "a4delivery_limit")
}

func TestRetryDelaysAreSpread(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{RetryDelayS: 10}, slices.Repeat([]string{"a"}, 10)...)
	r.routed(closedBy(r.worker("w"), "network", 10))
	r.wantKicks(12_500, 0)
	if n := r.s.Shares("", 1)[0].Declared.Retrying; n == 0 || n == 10 {
		t.Fatalf("%d of 10 jobs wait in the middle of the range", n)
	}
}

func TestLastAttemptRunsAlone(t *testing.T) {
	for limit := uint32(1); limit <= 2; limit++ {
		r := newQueueRig(t, command.QueueOptions{DeliveryLimit: limit}, "a", "bad")
		ref := r.worker("w")
		r.routed(closedBy(ref, "network", r.wantJobs(ref, "a", "bad")))
		r.wantKicks(2000, 0)
		ref = r.worker("w")
		other := r.worker("other")
		r.submit("b", "c")
		r.routed(ack(other, 2, 1, r.wantJobs(other, "b", "c")))
		r.routed(closedBy(other, "client", 2), ack(ref, 0, r.wantAttempt(ref, "a", 2)))
		r.routed(closedBy(ref, "network", r.wantAttempt(ref, "bad", 2)))
		r.wantQueued(true, "bad2delivery_limit")
	}
}

func TestAttemptsAloneYieldToABacklog(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{DeliveryLimit: 2, Prefetch: 2}, "a", "b")
	r.routed(closedBy(r.worker("w"), "client", 2))
	r.wantKicks(2000, 0)
	ref := r.worker("w")
	r.submit("c", "d", "e", "f", "g", "h", "i")
	r.wantKicks(1000, 0)
	r.routed(ack(ref, 0, r.wantJobs(ref, "a")))
	r.routed(ack(ref, 0, r.wantJobs(ref, "c", "d")-1))
	r.wantKicks(20_000, 0)
	r.routed(ack(ref, 0, r.wantJobs(ref, "d", "e")-1))
	last := r.wantJobs(ref, "e", "f")
	r.routed(ack(ref, 0, last-1, last))
	r.wantJobs(ref, "b")
}

func TestTimeoutSparesAWorkerThatGoesOn(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{AckTimeoutS: 10, DeliveryLimit: 1}, "bad", "b", "c")
	ref := r.worker("w")
	r.routed(ack(ref, 3, 2))
	r.wantKicks(10_000, 0)
	r.wantQueued(true, "bad1delivery_limit")
	r.submit("d", "e")
	r.routed(ack(ref, 5, 4))
	r.wantKicks(9000, 0)
	r.wantKicks(1000, 1) // an eighth of its Receive Maximum is used up
	r.routed(closedBy(ref, "ack_timeout", 5))
	r.wantQueued(true, "bad1delivery_limit", "c1delivery_limit")
	r.wantQueued(false, "e1")
}

func TestAbandonedPacketIDIsFreedBeforeItsReuse(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{AckTimeoutS: 10, DeliveryLimit: 1}, "bad", "b")
	ref := r.worker("w")
	r.routed(ack(ref, 2, 2), sub(ref, filters(1, "plain")...))
	r.wantKicks(10_000, 0)
	r.do(append(slices.Repeat([][]byte{pub("plain", "", 1)}, 30_000), ack(ref, 3, 3))...)
	r.wantKicks(1, 1)
}

func TestTimeoutWaitsForEarlierMessages(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{AckTimeoutS: 10})
	ref := r.worker("w")
	r.routed(sub(ref, filters(1, "plain")...), pub("plain", "long", 1))
	r.submit("a", "b")
	r.wantKicks(60_000, 0)
	for seq := uint64(1); seq <= 2; seq++ {
		r.routed(ack(ref, 3, seq))
		r.wantKicks(9000, 0)
	}
	r.wantKicks(1000, 1)
}

func TestPrefetchIsDividedAmongPartitions(t *testing.T) {
	r := newStreamRig(t)
	r.routed(queueCmd(command.Queue{Op: command.QueueDeclare, Partitions: 3, Options: command.QueueOptions{Prefetch: 4}}))
	ref := r.worker("w")
	for i := range 30 {
		r.routed(toStreams(fmt.Sprint("job/", i), "x"))
	}
	r.wantJobs(ref, "x", "x", "x", "x")
}

func TestOnlyTheQueueDecidesAJobsFate(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{}, "a", "b", "c", "d")
	ref := r.worker("w")
	r.routed(ackFailed(ref, 1, command.FailedRejected), ackFailed(ref, 2, command.FailedDenied), ackFailed(ref, 3, command.FailedExpired))
	r.routed(queueCmd(command.Queue{Op: command.QueueChange, Options: command.QueueOptions{DeadLetterRejected: true}}))
	r.routed(ackFailed(ref, 4, command.FailedRejected), sub(ref, filters(2, jobQueue)...))
	r.routed(toStreams("job", "e", func(m *command.Message) { m.QoS = 2 }))
	r.routed(ack(ref, 6), command.AppendEndSession(nil, &command.EndSession{Key: ref.SessionKey}))
	r.wantQueued(false, "c0")
	r.wantQueued(true, "b0denied", "d1rejected", "e0unconfirmed")
	if v, dropped := r.s.Shares("", 1)[0].Declared, r.s.Ledger().Dropped; v.Rejected != 2 || dropped != (state.Dropped{}) {
		t.Errorf("queue %+v, dropped %+v", v, dropped)
	}
}

func TestQueueCountsOrRefusesQoS0(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{}, "a")
	ref := r.connect("w")
	r.routed(sub(ref, filters(0, jobQueue)...))
	r.routed(ack(ref, 1, 1))
	r.routed(queueCmd(command.Queue{Op: command.QueueChange, Options: command.QueueOptions{RefuseQoS0: true}}))
	r.submit("b")
	r.wantJobs(ref)
	r.wantJobs(r.worker("w"), "b")
	if n := r.s.Shares("", 1)[0].Declared.SentQoS0; n != 1 {
		t.Errorf("%d were sent with QoS 0, want 1", n)
	}
}

func TestUpgradeKeepsCountedFailures(t *testing.T) {
	r := newLegacyQueueRig(t, command.QueueOptions{DeliveryLimit: 2}, "a")
	r.routed(closedBy(r.worker("w"), "network", 1))
	r.routed(configureCmd(command.ShardSettings{}))
	ref := r.worker("w")
	r.routed(closedBy(ref, "network", r.wantAttempt(ref, "a", 2)))
	r.wantQueued(true, "a2delivery_limit")
}

func TestLastAttemptAvoidsABrokenWorker(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{DeliveryLimit: 2, Prefetch: 1}, "a", "b", "c")
	good := r.worker("good")
	r.routed(ack(good, 1, 1))
	broken := r.worker("broken")
	r.routed(closedBy(broken, "network", r.wantJobs(broken, "c")))
	broken = r.worker("broken")
	r.wantKicks(2000, 0)
	r.wantJobs(broken)
	r.routed(ack(good, 2, 2))
	r.wantAttempt(good, "c", 2)
}

func TestEarlierTimeoutDoesNotCondemnANeighbor(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{AckTimeoutS: 10, DeliveryLimit: 3}, "good")
	ref := r.worker("w")
	r.wantKicks(10_000, 1)
	r.routed(closedBy(ref, "ack_timeout", 1))
	r.wantKicks(2000, 0)
	r.submit("bad")
	ref = r.worker("w")
	r.routed(closedBy(ref, "network", r.wantJobs(ref, "good", "bad")))
	r.wantKicks(4000, 0)
	ref = r.worker("w")
	seq := r.wantAttempt(ref, "good", 3) // alone
	r.routed(ack(ref, seq, seq))
	r.wantJobs(ref, "bad")
}
