package state_test

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// serialWorker has a clean session and takes one job at a time.
func (r *rig) serialWorker(client string) command.SessionRef {
	ref := r.connect(client, transient, room(1))
	r.routed(sub(ref, filters(1, jobQueue)...))
	return ref
}

func TestQueueKeepsAJobThatFitsNoWorker(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{}, "large", "b")
	ref := r.serialWorker("w")
	r.routed(tooLarge(ref, 1))
	r.wantQueued(true, "large0too_large")
	r.wantQueued(false, "b0")
}

func TestQueueKeepsAJobThatItsWorkerMayNotRead(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{DeliveryLimit: 3}, "secret", "b")
	ref := r.serialWorker("w")
	r.routed(command.AppendGiveBack(nil, &command.GiveBack{Ref: ref, Seqs: command.AppendSeq(nil, 1)}), ack(ref, 1, 1))
	r.wantQueued(true, "secret0denied")
	r.wantJobs(ref, "b")
	checkTransfers(t, r.s)
}

func TestQueueKeepsJobsInFlightThroughARecovery(t *testing.T) {
	for limit, worker := range []func(*rig, string) command.SessionRef{(*rig).serialWorker, (*rig).worker} {
		r := newQueueRig(t, command.QueueOptions{DeliveryLimit: uint32(limit)}, "a")
		worker(r, "w")
		r.routed(recoverCmd(command.Recover{}), command.AppendNodeLost(nil, &command.NodeLost{Node: "n1", Incarnation: 1}))
		r.wantQueued(false, "a0")
	}
}

func TestQueueTimeoutSurvivesReconnects(t *testing.T) {
	r := newLegacyQueueRig(t, command.QueueOptions{AckTimeoutS: 10}, "a", "b")
	for range 2 { // the first reconnect gets the whole timeout again
		ref := r.worker("w")
		r.wantKicks(9000, 0)
		r.routed(closedBy(ref, "network", r.wantJobs(ref, "a", "b")))
	}
	r.worker("w")
	r.wantKicks(1000, 1)
}

func TestQueueSendsASuspectAfterOrdinaryMessages(t *testing.T) {
	r := newLegacyQueueRig(t, command.QueueOptions{DeliveryLimit: 1})
	ref := r.worker("w")
	r.routed(sub(ref, filters(2, "config")...), pub("config", "c", 2))
	r.submit("bad")
	r.routed(closedBy(ref, "network", r.wantJobs(ref, "c", "bad")))
	ref = r.worker("w")
	r.routed(command.AppendAck(nil, &command.Ack{Ref: ref, Received: command.AppendSeq(nil, r.wantJobs(ref, "c"))}))
	r.routed(ack(ref, 1, r.wantJobs(ref, ""))) // PUBREL and PUBCOMP
	r.routed(closedBy(ref, "network", r.wantJobs(ref, "bad")))
	r.wantQueued(true, "bad1delivery_limit")
}

func TestQueueWaitsForABusyWorker(t *testing.T) {
	r := newLegacyQueueRig(t, command.QueueOptions{DeliveryLimit: 3}, "long", "b")
	busy := r.serialWorker("busy")
	r.routed(closedBy(r.serialWorker("broken"), "network", 1))
	ref := r.serialWorker("broken")
	r.wantKicks(29_000, 0)
	r.wantJobs(ref)
	r.wantKicks(1000, 0) // the busy one may hang
	r.routed(closedBy(ref, "network", r.wantJobs(ref, "b")))
	r.worker("new")
	r.routed(closedBy(busy, "drain", 1))
	r.wantKicks(1000, 0)
	if v := r.s.Shares("", 1)[0]; v.Assigned != 2 {
		t.Errorf("a job still waits for the worker that has left: %+v", v)
	}
}

func TestQueueCountsFailuresOfAJobThatFitsNoProvenWorker(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{DeliveryLimit: 1}, "a", "large")
	small, ref := r.worker("small"), r.worker("w")
	r.routed(ack(small, 1, 1), tooLarge(small, 2))
	r.routed(closedBy(ref, "network", r.wantJobs(ref, "large")))
	r.wantQueued(true, "large1delivery_limit")
}

func TestQueueBoundsItsFailedJobs(t *testing.T) {
	const jobs = 1100
	r := newLegacyQueueRig(t, command.QueueOptions{AckTimeoutS: 10})
	r.routed(slices.Repeat([][]byte{toStreams("job", "x")}, jobs)...)
	for range jobs {
		ref := r.connect("broken", transient, room(1))
		r.do(sub(ref, filters(1, jobQueue)...))
		r.routeToSelf()
		r.do(closedBy(ref, "network", 1))
	}
	page, err := r.s.ReadQueue(state.QueueRef{Key: jobQueue}, 0, jobs, 1<<20)
	if failed := slices.IndexFunc(page.Entries, func(e state.QueueEntry) bool { return e.Failures == 0 }); failed != 1025 {
		t.Errorf("the record lists %d failed jobs: %v", failed, err)
	}
}

func TestQueueConfirmsADisconnectWithANewConnection(t *testing.T) {
	r := newLegacyQueueRig(t, command.QueueOptions{DeliveryLimit: 1})
	first, second, third := r.worker("first"), r.worker("second"), r.worker("third")
	r.submit("a", "b", "c")
	r.routed(ack(first, 1, 1), ack(second, 1, 1), ack(third, 1, 1))
	r.submit("bad")
	r.routed(closedBy(first, "client", r.wantJobs(first, "bad")))
	r.wantKicks(1000, 0)
	r.routed(closedBy(second, "client", r.wantJobs(second, "bad")))
	r.submit("d")
	r.routed(ack(third, 2, r.wantJobs(third, "d")))
	r.wantJobs(third)
	r.wantQueued(false, "bad0")
	first = r.worker("first")
	r.routed(closedBy(first, "client", r.wantJobs(first, "bad")))
	r.wantQueued(true, "bad1delivery_limit")
}

func TestQueueRetestIgnoresTheCrashOfABrokenWorker(t *testing.T) {
	r := newLegacyQueueRig(t, command.QueueOptions{DeliveryLimit: 1})
	first, second, third := r.worker("first"), r.worker("second"), r.worker("third")
	r.submit("a", "b", "c")
	r.routed(ack(first, 1, 1), ack(second, 1, 1), ack(third, 1, 1))
	r.submit("good")
	r.routed(closedBy(first, "client", r.wantJobs(first, "good")))
	r.wantKicks(1000, 0)
	r.routed(closedBy(second, "client", r.wantJobs(second, "good")))
	broken := r.worker("broken")
	r.routed(closedBy(broken, "network", r.wantJobs(broken, "good")))
	r.wantQueued(false, "good0")
	r.wantKicks(1000, 0)
	r.wantJobs(third, "good")
}

func TestQueueRetestWaitsForTheBacklogOfAPartitionedQueue(t *testing.T) {
	r := newRig(t, optionsAt(18))
	r.routed(queueCmd(command.Queue{Op: command.QueueDeclare, Partitions: 2, Options: command.QueueOptions{DeliveryLimit: 1}}))
	first, second := r.worker("first"), r.worker("second")
	r.submit("a", "b")
	r.routed(ack(first, 1, 1), ack(second, 1, 1))
	r.submit("bad")
	r.routed(closedBy(first, "client", r.wantJobs(first, "bad")))
	r.wantKicks(1000, 0)
	r.routed(closedBy(second, "client", r.wantJobs(second, "bad")))
	r.submit(slices.Repeat([]string{"c"}, 65)...)
	page, err := r.s.Fetch(r.worker("third"), 0, 1, 1<<20)
	if err != nil || len(page.Deliveries) != 1 || string(page.Deliveries[0].Msg.Payload) != "c" {
		t.Errorf("got %+v, %v, want the backlog first", page, err)
	}
}
