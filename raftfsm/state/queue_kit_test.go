package state_test

import (
	"fmt"
	"math"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const jobQueue = "$share/work/job/#"

func queueCmd(c command.Queue) []byte {
	c.Key = jobQueue
	return command.AppendQueue(nil, &c)
}

func closedBy(ref command.SessionRef, cause string, sentTo uint64) []byte {
	return command.AppendDisconnect(nil, &command.Disconnect{Ref: ref, Reason: command.DisconnectLost, Cause: cause, SentTo: sentTo})
}

func newQueueRig(t tester, o command.QueueOptions, jobs ...string) *rig {
	return newStreamRig(t).withQueue(o, jobs)
}

// newLegacyQueueRig returns a queue with the rules of 0.4.0.
func newLegacyQueueRig(t tester, o command.QueueOptions, jobs ...string) *rig {
	return newRig(t, state.Options{HotOffline: 2, Settings: command.ShardSettings{FeatureLevel: 18}}).withQueue(o, jobs)
}

func (r *rig) withQueue(o command.QueueOptions, jobs []string) *rig {
	r.routed(queueCmd(command.Queue{Op: command.QueueDeclare, Options: o}))
	r.submit(jobs...)
	return r
}

// routed applies commands and all that they originate, checks the store, and restarts from it.
func (r *rig) routed(cmds ...[]byte) command.Result {
	r.t.Helper()
	res := r.do(cmds...)[0]
	r.routeToSelf()
	checkLedger(r.t, r.s)
	r.checkStore()
	r.reload()
	return res
}

func (r *rig) submit(jobs ...string) {
	for _, job := range jobs {
		r.routed(toStreams("job", job))
	}
}

func (r *rig) worker(client string) command.SessionRef {
	ref := r.connect(client)
	r.routed(sub(ref, filters(1, jobQueue)...))
	return ref
}

// wantJobs checks what a connection may send, and returns the last sequence.
func (r *rig) wantJobs(ref command.SessionRef, want ...string) (last uint64) {
	r.t.Helper()
	page, err := r.s.Fetch(ref, 0, 100, 1<<20)
	var got []string
	for _, d := range page.Deliveries {
		got, last = append(got, string(d.Msg.Payload)), d.Seq
	}
	if err != nil || page.Clamped || page.More || !slices.Equal(got, want) {
		r.t.Fatalf("%s gets %q (clamped %v, %v), want %q", ref.ClientID, got, page.Clamped, err, want)
	}
	return last
}

// wantQueued checks the payloads of the queue or the dead letters, each followed by its failures and reason.
func (r *rig) wantQueued(dead bool, want ...string) {
	r.t.Helper()
	page, err := r.s.ReadQueue(state.QueueRef{Key: jobQueue, Dead: dead}, 0, 100, 1<<20)
	var got []string
	for _, e := range page.Entries {
		got = append(got, fmt.Sprintf("%s%d%s", e.Msg.Payload, e.Failures, e.Reason))
	}
	if err != nil || !slices.Equal(got, want) {
		r.t.Fatalf("dead %v: got %q, %v, want %q", dead, got, err, want)
	}
}

func (r *rig) takeQueued(op command.QueueOp, seq uint64, want command.ResultCode, messages uint64) {
	r.t.Helper()
	page, _ := r.s.ReadQueue(state.QueueRef{Key: jobQueue, Dead: op != command.QueueRemove}, 0, 0, 0)
	if res := r.routed(queueCmd(command.Queue{Op: op, Inbox: page.Inbox, Seq: seq, Until: math.MaxUint64})); res.Code != want || res.Dropped != messages {
		r.t.Fatalf("%v with %d messages, want %v with %d", res.Code, res.Dropped, want, messages)
	}
}

// wantKicks lets time pass, and checks how many connections the shard then wants closed.
func (r *rig) wantKicks(ms int64, want int) {
	r.t.Helper()
	r.fx = state.Effects{}
	if r.passTime(ms); len(r.fx.Kicks) != want {
		r.t.Fatalf("kicks %+v, want %d", r.fx.Kicks, want)
	}
	r.routeToSelf()
}
