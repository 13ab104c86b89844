package state_test

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

func TestQueueOutlivesMembersAndTheirTerms(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{}, "a")
	ref := r.connect("w", func(c *command.Connect) { c.ExpiryS = 0 })
	r.routed(sub(ref, command.Subscription{Filter: jobQueue, QoS: 1, Terms: command.ShareTerms{HasKeep: true}}))
	r.routed(closedBy(ref, "network", r.wantJobs(ref, "a")))
	r.wantQueued(false, "a0")
	other := command.QueueOptions{DeliveryLimit: 1}
	r.one(command.OK, queueCmd(command.Queue{Op: command.QueueDeclare}))
	r.one(command.Occupied, queueCmd(command.Queue{Op: command.QueueDeclare, Options: other}))
	r.one(command.NotEmpty, queueCmd(command.Queue{Op: command.QueueDeclare, Partitions: 2}))
	r.one(command.Overtaken, queueCmd(command.Queue{Op: command.QueueChange, Previous: other}))
}

func TestQueueCountsOnlyFailuresAlone(t *testing.T) {
	r := newLegacyQueueRig(t, command.QueueOptions{DeliveryLimit: 1}, "a", "bad", "c")
	ref := r.worker("w")
	r.routed(closedBy(ref, "network", r.wantJobs(ref, "a", "bad", "c")))
	for _, cause := range []string{"drain", "unavailable", "takeover", "ack_timeout"} {
		ref = r.worker("w")
		r.routed(closedBy(ref, cause, r.wantJobs(ref, "a")))
	}
	r.routed(closedBy(r.worker("w"), "network", 0)) // before anything was sent
	ref = r.worker("w")
	if r.do(ack(ref, 1, r.wantJobs(ref, "a"))); len(r.fx.Wakes) != 1 {
		t.Error("the connection is not woken for the next suspect")
	}
	r.routed(closedBy(ref, "network", r.wantJobs(ref, "bad")))
	r.wantQueued(true, "bad1delivery_limit")
	r.takeQueued(command.QueueRetry, 1, command.OK, 1)
	r.wantQueued(false, "c0", "bad0")
}

func TestQueueTimeout(t *testing.T) {
	r := newRig(t, optionsAt(18))
	ref := r.worker("w")
	r.submit("a", "b", "c", "d")
	r.routed(queueCmd(command.Queue{Op: command.QueueDeclare, Options: command.QueueOptions{AckTimeoutS: 10}}))
	for _, seq := range []uint64{1, 2, 4} { // slow, and then it skips c
		r.wantKicks(9000, 0)
		r.routed(ack(ref, 4, seq))
	}
	r.wantKicks(1000, 1)
	r.wantKicks(1000, 1)
	r.routed(closedBy(ref, "ack_timeout", 4))
	other := r.worker("other")
	r.wantKicks(1000, 0)
	r.routed(closedBy(other, "drain", r.wantJobs(other, "c")))
	ref = r.worker("w")
	r.wantJobs(ref)
	r.wantKicks(10_000, 0) // the timeout also holds for a disconnected member
	r.wantKicks(1000, 0)
	r.wantJobs(ref, "c")
}

func TestQueueDistrustsAWorkerThatNeverAcknowledges(t *testing.T) {
	r := newLegacyQueueRig(t, command.QueueOptions{AckTimeoutS: 10, DeliveryLimit: 1}, "a")
	for range 3 {
		ref := r.worker("hung")
		r.wantKicks(1000, 0)
		r.wantKicks(10_000, 1)
		r.routed(closedBy(ref, "ack_timeout", r.wantJobs(ref, "a")))
	}
	good := r.worker("good")
	r.wantKicks(1000, 0)
	r.routed(ack(good, 1, r.wantJobs(good, "a")))
	broken := r.worker("broken")
	r.submit("b", "c")
	r.routed(closedBy(broken, "network", r.wantJobs(broken, "c")))
	r.wantQueued(false, "b0", "c0")
}

func TestQueueFullOfDeadLettersLosesNothing(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{DeadLetterExpired: true, DeadLetterOverflow: true})
	set := r.s.Settings()
	set.ShareMaxMessages = 2
	r.routed(configureCmd(set), toStreams("job", "a", expiry(1)))
	r.passTime(1000)
	wantRefusal := func(want bool) {
		t.Helper()
		if _, got := r.s.Refuses("", []byte("job"), ""); got != want || len(r.s.FullFilters(9)) > 0 != want {
			t.Fatalf("refuses: %v, want %v", got, want)
		}
	}
	r.submit("b", "c")
	wantRefusal(false)
	r.submit("d", "e") // e was in flight
	r.wantQueued(true, "a0expired", "b0overflow")
	if list, _ := r.s.Filling(2); len(list) != 2 || !list[0].DeadLetterOverflow || !list[1].Dead {
		t.Errorf("filling: %+v", list)
	}
	r.takeQueued(command.QueueRetry, 0, command.Occupied, 0)
	r.takeQueued(command.QueueRemove, 0, command.OK, 3)
	wantRefusal(true)
	r.takeQueued(command.QueueRemoveDead, 2, command.OK, 1)
	r.takeQueued(command.QueueRemoveDead, 2, command.NoMatch, 0)
	wantRefusal(false)
}

func TestQueuePurgesInStepsAndSparesAssigned(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{})
	r.worker("w")
	r.routed(slices.Repeat([][]byte{toStreams("job", "x")}, 2100)...)
	r.takeQueued(command.QueueRemove, 1, command.Occupied, 0)
	r.takeQueued(command.QueueRemove, 50, command.OK, 1)
	r.takeQueued(command.QueueRemove, 0, command.NotEmpty, 2048)
	r.takeQueued(command.QueueRemove, 0, command.OK, 41)
}

func TestQueueSurvivesRestoreAndSplit(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{DeadLetterExpired: true, DedupWindowS: 60})
	r.routed(toStreams("job", "a", expiry(1), withPublisherID("1")))
	r.passTime(1000)
	r = r.restoredAt(r.now)
	other := halve(r)
	if upperHalf.Contains(router.KeySlot("", jobQueue)) {
		r, other = other, r
	}
	r.routed(toStreams("job", "again", withPublisherID("1")), toStreams("job", "b", withPublisherID("2")))
	r.wantQueued(false, "b0")
	r.wantQueued(true, "a0expired")
	r.routed(command.AppendEndShare(nil, &command.EndShare{Filter: jobQueue, Share: r.s.Shares("", 1)[0].Number}))
	other.routed(tick)
	if a, b := r.s.Ledger(), other.s.Ledger(); a.Queued+b.Queued != 0 || a.Dropped.SessionEnded != 2 || b.Dropped != (state.Dropped{}) {
		t.Errorf("ledgers %+v and %+v", a, b)
	}
}

func TestQueueIsDeclaredAgainAfterARecoveryLosesItsHome(t *testing.T) {
	r, options := newStreamRig(t), command.QueueOptions{DeliveryLimit: 3}
	open := command.ShareMember{Filter: router.Partition{Index: 1, Count: 2}.Key(jobQueue), Event: command.ShareOpen, Declared: true, Options: options}
	r.routed(command.AppendShareMember(nil, &open), command.AppendRecover(nil, &command.Recover{}))
	page, err := r.s.ReadQueue(state.QueueRef{Key: jobQueue, Dead: true}, 0, 0, 0)
	if err != nil || page.Share.Declared.Options != options || page.Share.Partition.Count != 2 {
		t.Fatalf("home %+v, %v", page.Share, err)
	}
}
