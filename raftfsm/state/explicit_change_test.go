package state_test

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func explicitly(o command.QueueOptions) command.QueueOptions {
	o.ExplicitAck = true
	return o
}

func (r *rig) wantChange(want command.ResultCode, from, to command.QueueOptions) {
	r.t.Helper()
	if got := r.routed(queueCmd(command.Queue{Op: command.QueueChange, Previous: from, Options: to})).Code; got != want {
		r.t.Fatalf("the change to %+v has the result %v, want %v", to, got, want)
	}
}

func leaveQueue(ref command.SessionRef) []byte {
	return command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: ref, Filters: []string{jobQueue}})
}

// openCmd is how a partition learns of new options, whatever members it has.
func openCmd(o command.QueueOptions) []byte {
	return command.AppendShareMember(nil, &command.ShareMember{Filter: jobQueue, Event: command.ShareOpen, Declared: true, Options: o})
}

// answerJob checks that a worker's only job outlives its PUBACK, and finishes it.
func (r *rig) answerJob(ref command.SessionRef, job string, attempt uint32) {
	r.t.Helper()
	seq := r.wantAttempt(ref, job, attempt)
	r.routed(ack(ref, seq, seq))
	r.wantAnswer(command.OK, answerCmd(ref, seq, command.AnswerDone))
}

func TestChangeToExplicitKeepsJobsRetriesAndDeadLetters(t *testing.T) {
	o := command.QueueOptions{Prefetch: 1, RetryDelayS: 60, DeadLetterRejected: true}
	r := newQueueRig(t, o, "bad", "failed")
	old := r.worker("old")
	r.routed(ackFailed(old, r.wantJobs(old, "bad"), command.FailedRejected))
	r.routed(closedBy(old, "client", r.wantJobs(old, "failed")))
	r.submit("waiting")
	r.wantChange(command.Occupied, o, explicitly(o)) // the persistent session is still a member
	r.routed(leaveQueue(r.connect("old")))

	keyed := explicitly(o)
	keyed.OrderKey = "topic"
	r.wantChange(command.Invalid, o, keyed)
	r.wantChange(command.OK, o, explicitly(o))
	r.wantChange(command.Invalid, explicitly(o), o)
	r.wantQueued(true, "bad1rejected")
	r.wantQueued(false, "failed1", "waiting0")
}

func TestRetryKeepsItsDelayAfterAChangeToExplicit(t *testing.T) {
	r, ref := newFailedJobRig(t)
	r.routed(openCmd(command.QueueOptions{RetryDelayS: 60, ExplicitAck: true}))
	r.wantKicks(59_000, 0)
	r.wantJobs(ref)
	r.wantKicks(32_000, 0)
	r.answerJob(ref, "a", 2)
	r.wantQueued(false)
}

func TestChangeToExplicitNeedsItsFeatureLevel(t *testing.T) {
	r := newRig(t, state.Options{Settings: command.ShardSettings{FeatureLevel: 25}}).withQueue(command.QueueOptions{}, nil)
	r.wantChange(command.Invalid, command.QueueOptions{}, command.QueueOptions{ExplicitAck: true})
}

func TestJobFromBeforeTheChangeIsFinishedByItsPuback(t *testing.T) {
	o := command.QueueOptions{Prefetch: 3, RetryDelayS: 1}
	r := newQueueRig(t, o, "a", "b")
	ref := r.worker("w")
	b := r.wantJobs(ref, "a", "b")
	r.routed(ack(ref, b), leaveQueue(ref))
	r.wantChange(command.OK, o, explicitly(o))
	later := explicitly(o)
	later.AckTimeoutS = 60
	r.wantChange(command.OK, explicitly(o), later)
	r.routed(sub(ref, filters(1, jobQueue)...))
	r.submit("c")
	r.wantJobs(ref, "a", "b") // c would put them under the new rule
	r.wantAnswer(command.NoMatch, answerCmd(ref, b, command.AnswerDone))
	r.routed(ack(ref, b, b-1))
	r.wantQueued(false, "b0", "c0")
	r.routed(ack(ref, b, b))
	r.submit("d")
	d := r.wantJobs(ref, "c", "d")
	r.routed(ack(ref, d, d-1, d))
	r.wantQueued(false, "c0", "d0")
}

func TestLatePartitionNeedsAnAnswerForEachLaterDelivery(t *testing.T) {
	o := command.QueueOptions{Prefetch: 2, RetryDelayS: 1}
	r := newQueueRig(t, o, "a")
	early := r.worker("early")
	a := r.wantJobs(early, "a")
	// The delivery of b crosses the change, and a repeated SUBSCRIBE makes the member refuse it.
	r.routed(toStreams("job", "b"), openCmd(explicitly(o)), sub(early, filters(1, jobQueue)...))
	r.wantJobs(early, "a")
	other := r.worker("other")
	r.answerJob(other, "b", 1)
	r.routed(closedBy(early, "client", a))
	r.wantKicks(2000, 0)
	r.answerJob(other, "a", 2)
	r.wantQueued(false)
}

func TestChangeToExplicitFreesJobsThatWaitForTheirTopic(t *testing.T) {
	r, ref := newFailedJobRig(t)
	r.routed(configureCmd(command.ShardSettings{ShareStrategy: command.ShareHashTopic}))
	r.submit("b")
	r.wantJobs(ref)
	r.routed(openCmd(command.QueueOptions{RetryDelayS: 60, ExplicitAck: true}))
	r.answerJob(ref, "b", 1)
}

func TestChangeToExplicitFreesSkippedJobs(t *testing.T) {
	o, large := command.QueueOptions{RetryDelayS: 1}, strings.Repeat("x", 500)
	r := newQueueRig(t, o)
	r.routed(closedBy(r.worker("big"), "client", 0))
	small := r.worker("small")
	r.submit(large)
	r.routed(tooLarge(small, r.wantJobs(small, large)))
	r.wantJobs(small)
	r.routed(openCmd(explicitly(o)))
	r.answerJob(r.worker("new"), large, 1)
}
