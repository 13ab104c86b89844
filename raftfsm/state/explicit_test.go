package state_test

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func answerCmd(ref command.SessionRef, seq uint64, verb command.Verb) []byte {
	return command.AppendAnswer(nil, &command.Answer{Ref: ref, Seq: seq, Verb: verb})
}

func newExplicitRig(t tester, o command.QueueOptions, jobs ...string) *rig {
	o.ExplicitAck = true
	return newQueueRig(t, o, jobs...)
}

func (r *rig) wantAnswer(want command.ResultCode, cmd []byte) {
	r.t.Helper()
	if got := r.routed(cmd).Code; got != want {
		r.t.Fatalf("the answer has the result %v, want %v", got, want)
	}
}

func (r *rig) controlQueue(op command.QueueOp) uint64 {
	r.t.Helper()
	page, _ := r.s.ReadQueue(state.QueueRef{Key: jobQueue}, 0, 0, 0)
	return r.routed(queueCmd(command.Queue{Op: op, Inbox: page.Inbox})).Dropped
}

func TestOnlyAnAnswerFinishesAJob(t *testing.T) {
	r := newExplicitRig(t, command.QueueOptions{}, "a", "b", "c")
	ref := r.worker("w")
	a := r.wantAttempt(ref, "a", 1) // the default prefetch is 1
	r.routed(ack(ref, a, a))
	r.wantJobs(ref)
	r.wantQueued(false, "a0", "b0", "c0")
	r.wantAnswer(command.OK, answerCmd(ref, a, command.AnswerDone))

	b := r.wantAttempt(ref, "b", 1)
	r.wantAnswer(command.NoMatch, answerCmd(ref, a, command.AnswerReject))
	r.wantAnswer(command.NoMatch, answerCmd(r.connect("other"), b, command.AnswerDone))
	r.routed(ackFailed(ref, b, command.FailedRejected))
	r.wantQueued(false, "b0", "c0")
	r.wantAnswer(command.OK, answerCmd(ref, b, command.AnswerDone))

	c := r.wantAttempt(ref, "c", 1)
	r.routed(answerCmd(ref, c, command.AnswerDone), closedBy(ref, "client", c)) // before its PUBACK
	r.wantQueued(false)
	r.wantQueued(true)
}

func TestAnswersReturnAJob(t *testing.T) {
	r := newExplicitRig(t, command.QueueOptions{DeliveryLimit: 3, RetryDelayS: 10}, "a")
	ref := r.worker("w")
	r.routed(answerCmd(ref, r.wantAttempt(ref, "a", 1), command.AnswerRelease))
	r.routed(answerCmd(ref, r.wantAttempt(ref, "a", 1), command.AnswerRetry))
	r.wantKicks(9900, 0)
	r.wantJobs(ref)
	r.wantKicks(5200, 0)
	seq := r.wantAttempt(ref, "a", 2)
	r.routed(ack(ref, seq, seq), command.AppendAnswer(nil, &command.Answer{Ref: ref, Seq: seq, Verb: command.AnswerRetry, DelayMS: 500}))
	r.wantKicks(400, 0)
	r.wantJobs(ref)
	r.wantKicks(200, 0)
	r.routed(answerCmd(ref, r.wantAttempt(ref, "a", 3), command.AnswerRetry))

	r.submit("b")
	r.routed(command.AppendAnswer(nil, &command.Answer{Ref: ref, Seq: r.wantJobs(ref, "b"), Verb: command.AnswerReject, Reason: "no such user"}))
	r.wantQueued(true, "a3delivery_limit", "b1rejected")
	page, _ := r.s.ReadQueue(state.QueueRef{Key: jobQueue, Dead: true}, 0, 2, 1<<20)
	if e := page.Entries[1]; e.Worker != "w" || e.Detail != "no such user" || e.DeadAt != r.now {
		t.Errorf("the dead letter has the worker %q, the reason %q and the time %d at %d", e.Worker, e.Detail, e.DeadAt, r.now)
	}
}

func TestLostConnectionFailsAReceivedJob(t *testing.T) {
	r := newExplicitRig(t, command.QueueOptions{DeliveryLimit: 1, Prefetch: 2}, "a", "b")
	for _, cause := range []string{"drain", "network"} {
		ref := r.worker("w")
		last := r.wantJobs(ref, "a", "b")
		r.routed(ack(ref, last, last-1, last), closedBy(ref, cause, last))
	}
	r.wantQueued(true, "a1delivery_limit", "b1delivery_limit") // nothing runs alone
}

func TestJobTimesOutOnlyWhenItsNodeConfirms(t *testing.T) {
	r := newExplicitRig(t, command.QueueOptions{AckTimeoutS: 10, Prefetch: 2}, "a", "unsent")
	ref := r.worker("w")
	a := r.wantJobs(ref, "a", "unsent") - 1
	r.wantKicks(5000, 0)
	r.routed(ack(ref, a))
	r.wantKicks(5000, 1)
	if why := r.fx.Kicks[0].Reason; why != state.KickOverdue {
		t.Fatalf("the shard closes the connection (%d)", why)
	}
	r.routed(answerCmd(ref, a, command.AnswerOverdue))
	r.wantQueued(false, "a0", "unsent0") // the timer of a began when it was sent, and the other was released
	r.routed(answerCmd(ref, r.wantJobs(ref, "a", "unsent"), command.AnswerDone))

	r.wantKicks(4000, 0)
	r.routed(answerCmd(ref, a, command.AnswerWorking))
	r.wantKicks(9900, 0)
	r.wantKicks(200, 1)
	r.wantKicks(1100, 1) // without its node, the job does not fail
	r.wantQueued(false, "a0")
	r.routed(answerCmd(ref, a, command.AnswerOverdue))
	r.wantAnswer(command.NoMatch, answerCmd(ref, a, command.AnswerDone))
	r.wantQueued(false, "a1")
}

func TestNodeExtendsTheTimeoutOfAJob(t *testing.T) {
	r := newExplicitRig(t, command.QueueOptions{AckTimeoutS: 10}, "a")
	ref := r.worker("w")
	a := r.wantJobs(ref, "a")
	extend := func(ms uint32) []byte {
		return command.AppendAnswer(nil, &command.Answer{Ref: ref, Seq: a, Verb: command.AnswerExtend, DelayMS: ms})
	}
	r.routed(ack(ref, a, a))
	r.wantKicks(10_000, 1)
	r.wantAnswer(command.OK, extend(3000))
	r.routed(answerCmd(ref, a, command.AnswerOverdue))
	r.wantAnswer(command.OK, extend(0))
	r.wantKicks(2900, 0)
	r.wantKicks(200, 1)
	r.wantAnswer(command.OK, extend(math.MaxUint32)) // no more than a new timeout
	r.wantKicks(9900, 0)
	r.wantKicks(200, 1)
	r.routed(answerCmd(ref, a, command.AnswerOverdue))
	r.wantAnswer(command.NoMatch, extend(0))
	r.wantQueued(false, "a1")
}

func TestLeastBusyWorkerGetsAJob(t *testing.T) {
	r := newExplicitRig(t, command.QueueOptions{Prefetch: 4})
	slow, fast := r.worker("slow"), r.worker("fast")
	r.submit("long")
	for range 3 {
		r.submit("short")
		r.routed(answerCmd(fast, r.wantJobs(fast, "short"), command.AnswerDone))
	}
	r.wantJobs(slow, "long")
}

func TestKeyWithALongBacklogDelaysNoOther(t *testing.T) {
	const backlog = 20_000
	r := newExplicitRig(t, command.QueueOptions{OrderKey: "2"})
	ref := r.worker("w")
	var publishes [][]byte
	for i := range backlog {
		publishes = append(publishes, toStreams(fmt.Sprint("job/busy/", i%7), fmt.Sprint(i)))
	}
	r.routed(append(publishes, toStreams("job/quiet", "quiet"))...)
	r.wantKicks(0, 0)
	if d := r.s.Shares("", 1)[0].Declared; d.BlockingKey != "busy" || d.Blocked != backlog-1 {
		t.Fatalf("%d jobs wait for %q", d.Blocked, d.BlockingKey)
	}
	if record, err := r.st.Get([]byte("H\x00" + jobQueue)); err != nil || len(record) > 300 {
		t.Fatalf("the queue's record has %d bytes (%v)", len(record), err)
	}
	r.routed(answerCmd(ref, r.wantJobs(ref, "0"), command.AnswerDone))
	r.routed(answerCmd(ref, r.wantJobs(ref, "quiet"), command.AnswerDone))
	r.routed(answerCmd(ref, r.wantJobs(ref, "1"), command.AnswerRetry))
	r.wantJobs(ref)
	if n := r.controlQueue(command.QueueRetryNow); n != 1 {
		t.Fatalf("%d jobs were retried", n)
	}
	r.wantAttempt(ref, "1", 2)
}

func TestPausedQueueAssignsNoJob(t *testing.T) {
	for _, o := range []command.QueueOptions{{Prefetch: 1}, {ExplicitAck: true, OrderKey: "topic"}} {
		r := newQueueRig(t, o, "a")
		ref := r.worker("w")
		r.controlQueue(command.QueuePause)
		r.submit("b")
		seq := r.wantJobs(ref, "a")
		r.routed(ack(ref, seq, seq), answerCmd(ref, seq, command.AnswerDone))
		r.wantJobs(ref)
		r.wantQueued(false, "b0")
		r.controlQueue(command.QueueResume)
		r.wantJobs(ref, "b")
	}
}

func TestDeadLettersMoveToTheirQueue(t *testing.T) {
	const failed = "$share/failed/$dead/work/#"
	r := newExplicitRig(t, command.QueueOptions{DeadLetterQueue: "failed"}, "early")
	ref := r.worker("w")
	reject := func(job string) {
		r.routed(command.AppendAnswer(nil, &command.Answer{Ref: ref, Seq: r.wantJobs(ref, job), Verb: command.AnswerReject, Reason: "bad input"}))
	}
	reject("early") // its dead-letter queue does not exist
	r.routed(command.AppendQueue(nil, &command.Queue{Key: failed, Op: command.QueueDeclare}))
	r.routed(configureCmd(command.ShardSettings{ShareMaxMessages: 2}))
	for _, job := range []string{"a", "b", "late"} {
		r.routed(toStreams("job/mail", job, expiry(60)))
		reject(job)
	}
	r.wantQueued(true, "early1rejected", "late1rejected")
	reader := r.connect("reader")
	r.routed(sub(reader, filters(1, failed)...))
	r.wantJobs(reader, "a", "b")
	d := r.fetch(reader)[0]
	if string(d.Msg.Topic) != "$dead/work/job/mail" || d.ExpiresAt != 0 || !bytes.Contains(d.Msg.Props, []byte("flotilla-dead-detail\x00\x09bad input")) {
		t.Errorf("the reader gets %s with the expiry %d and the properties %q", d.Msg.Topic, d.ExpiresAt, d.Msg.Props)
	}
}

func TestDeadLetterDoesNotReturnToAQueueThatItHasLeft(t *testing.T) {
	const ring = "$share/ring/$dead/ring/#"
	r := newExplicitRig(t, command.QueueOptions{})
	options := command.QueueOptions{ExplicitAck: true, Prefetch: 1, DeadLetterQueue: "ring"}
	r.routed(command.AppendQueue(nil, &command.Queue{Key: ring, Op: command.QueueDeclare, Options: options}))
	ref := r.connect("w")
	r.routed(sub(ref, filters(1, ring)...))
	r.routed(toStreams("$dead/ring/t", "job"))
	r.routed(answerCmd(ref, r.wantJobs(ref, "job"), command.AnswerReject))
	r.wantJobs(ref)
}

func TestTakeoverAsksForAReceivedJob(t *testing.T) {
	r := newExplicitRig(t, command.QueueOptions{}, "a")
	ref := r.worker("w")
	seq := r.wantJobs(ref, "a")
	r.routed(ack(ref, seq, seq))
	r.one(command.Occupied, conn("w", func(c *command.Connect) { c.AskFirst = true }))
}

func TestMissingPubackEndsTheConnectionBeforeItsIDIsNeeded(t *testing.T) {
	r := newExplicitRig(t, command.QueueOptions{Prefetch: 2, DeliveryLimit: 1}, "never acknowledged", "b")
	ref := r.worker("w")
	b := r.wantJobs(ref, "never acknowledged", "b")
	r.routed(answerCmd(ref, b-1, command.AnswerDone), sub(ref, filters(1, "other")...))
	r.wantKicks(2000, 0)
	r.do(slices.Repeat([][]byte{pub("other", "", 1)}, 30_000)...)
	r.routed(ack(ref, b, b))
	r.wantKicks(100, 1)
	r.routed(closedBy(ref, "ack_timeout", b))
	r.wantQueued(false, "b0")
}

func TestLargeJobsWaitOnlyForTheirWorker(t *testing.T) {
	r := newExplicitRig(t, command.QueueOptions{RetryDelayS: 60})
	small, large := r.worker("small"), strings.Repeat("x", 500)
	r.submit(large)
	big := r.worker("big")
	r.routed(tooLarge(small, r.wantJobs(small, large)))
	r.submit(large, large, "short")
	r.wantJobs(small, "short")
	r.routed(answerCmd(small, r.wantJobs(small, "short"), command.AnswerDone))
	for range 3 {
		r.routed(answerCmd(big, r.wantJobs(big, large), command.AnswerDone))
	}
	r.wantQueued(false)
}

func TestDeadLettersInTransitAreBounded(t *testing.T) {
	r := newExplicitRig(t, command.QueueOptions{DeadLetterOverflow: true, DeadLetterQueue: "failed"})
	r.routed(configureCmd(command.ShardSettings{ShareMaxMessages: 100}))
	r.do(slices.Repeat([][]byte{toStreams("job", "x")}, 10_150)...) // nothing is routed
	if moving, kept := len(r.s.Origins(0, math.MaxInt)), r.s.Shares("", 1)[0].Declared.DeadLetters; moving > 10_000 || kept == 0 {
		t.Errorf("%d dead letters are on their way, and %d have stayed", moving, kept)
	}
}

func TestCheckStoredFindsALostLink(t *testing.T) {
	r := newExplicitRig(t, command.QueueOptions{OrderKey: "topic"}, "a", "b", "c")
	b := r.st.NewBatch()
	b.DeleteRange([]byte("l"), []byte("m"))
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	if _, _, err := state.CheckStored(r.s.ID(), r.st); err == nil {
		t.Error("a store without its links passes")
	}
}
