package state_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A worker with MQTT 3.1.1 loses its connection when the broker refuses the result that it publishes.
func TestRefusalUsesAnAttempt(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{DeliveryLimit: 1}, "a")
	r.routed(closedBy(r.worker("w"), "refused", 1))
	r.wantQueued(true, "a1delivery_limit")
}

func TestSleepUsesAnAttempt(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{DeliveryLimit: 1}, "a", "unsent")
	ref := r.connect("device", func(c *command.Connect) { c.SN = true })
	r.routed(sub(ref, filters(1, jobQueue)...))
	r.routed(command.AppendDisconnect(nil, &command.Disconnect{Ref: ref, Reason: command.DisconnectNormal, Cause: "sleep", SleepS: 60, SentTo: 1}))
	r.wantQueued(true, "a1delivery_limit")
	r.wantQueued(false, "unsent0")
}

func TestWorkerGetsJobsWhenQoS0IsAllowedAgain(t *testing.T) {
	r, refuse := newStreamRig(t), command.QueueOptions{RefuseQoS0: true}
	r.routed(queueCmd(command.Queue{Op: command.QueueDeclare, Partitions: 3}))
	ref := r.connect("w")
	r.routed(sub(ref, filters(0, jobQueue)...))
	r.routed(queueCmd(command.Queue{Op: command.QueueChange, Options: refuse}))
	for i := range 9 {
		r.routed(toStreams(fmt.Sprint("job/", i), "x"))
	}
	r.wantJobs(ref)
	r.routed(queueCmd(command.Queue{Op: command.QueueChange, Previous: refuse}))
	r.wantJobs(ref, slices.Repeat([]string{"x"}, 9)...)
}

func TestLastAttemptGoesToAWorkerThatTheStrategyNeverChooses(t *testing.T) {
	for _, strategy := range []command.ShareStrategy{command.ShareSticky, command.ShareHashTopic} {
		r := newStreamRig(t)
		r.routed(queueCmd(command.Queue{Op: command.QueueDeclare, Strategy: strategy, Options: command.QueueOptions{DeliveryLimit: 2}}))
		broken, idle := r.worker("v"), r.worker("w")
		r.submit("a")
		if page, _ := r.s.Fetch(broken, 0, 1, 1); len(page.Deliveries) == 0 {
			broken, idle = idle, broken
		}
		r.routed(closedBy(broken, "network", 1))
		r.worker(broken.ClientID)
		r.wantKicks(2000, 0)
		r.wantAttempt(idle, "a", 2)
	}
}

func TestLastAttemptsAreNotReadAgainWhileTheyWait(t *testing.T) {
	const jobs = 100
	r := newQueueRig(t, command.QueueOptions{DeliveryLimit: 2, AckTimeoutS: 10})
	r.routed(slices.Repeat([][]byte{toStreams("job", "x")}, jobs+1)...)
	ref := r.connect("broken", func(c *command.Connect) { c.ReceiveMax = 2 * jobs })
	r.routed(sub(ref, filters(1, jobQueue)...))
	r.routed(ack(ref, jobs+1, jobs+1))
	r.wantKicks(10_000, 1)
	r.routed(closedBy(ref, "ack_timeout", jobs+1))
	good := r.connect("good")
	r.routed(command.AppendSubscribe(nil, &command.Subscribe{Ref: good, Subs: filters(1, jobQueue), ShareRoom: 1}))
	r.submit("proof")
	r.routed(ack(good, 1, 1))
	broken := r.worker("broken")
	r.wantKicks(2000, 0)
	r.routed(ack(good, 2, 2))

	before := r.st.Reads()
	r.do(ack(good, 3, 3))
	r.routeToSelf()
	if n := r.st.Reads() - before; n > jobs/4 {
		t.Errorf("one acknowledgement costs %d reads", n)
	}
	r.wantAttempt(good, "x", 2)
	r.wantJobs(broken)
	r.routed(closedBy(good, "drain", 4))
	if v := r.s.Shares("", 1)[0]; v.Assigned == 0 {
		t.Errorf("the only worker has %d of %d jobs", v.Assigned, v.Queue)
	}
}
