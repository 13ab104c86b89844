package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// restoredAfter restores a backup of r that is age ms old into a shard whose clock is ahead by so many ms.
func (r *rig) restoredAfter(age, ahead int64) *rig {
	r.writeBack()
	b, to := backupOf(r.t, r.s, r.st), newRig(r.t, r.opts)
	to.now = r.now + age + ahead
	b.stage(to, 5)
	to.one(command.OK, command.AppendRestore(nil, &command.Restore{
		Step: command.RestoreLoad, ID: "r1", Meta: b.meta, Records: b.sum.Records, Sum: b.sum.Sum(), Digest: b.digest,
		At: to.now, BackupAt: to.now - age, BackupClock: r.now,
	}))
	to.do(tick) // it was stamped before the load
	to.writeBack()
	to.reload()
	to.one(command.OK, step(command.RestoreOpen))
	if to.now = r.now + age; to.s.Clock() != to.now {
		r.t.Fatalf("the clock is off by %d ms", to.s.Clock()-to.now)
	}
	return to
}

func TestRestoreCountsOnlyTheAgeOfTheBackup_I12(t *testing.T) {
	for _, ahead := range []int64{3_600_000, -5000} {
		r := newStreamRig(t)
		r.createDelayed()
		stream, ref := r.createStream("s", command.StreamConfig{Filter: "a", MaxAgeS: 60}), r.connect("c")
		r.do(sub(ref, filters(1, "t")...), disc(ref, command.DisconnectNormal, 0), pub("t", "x", 1, retain, expiry(60)))
		r.do(toStreams("$delayed/60/b", "x", stampedAt(r.now+ahead)), toStreams("a", "kept", stampedAt(r.now+ahead)))
		before, _ := r.s.Session(key("c"))
		r.now += 5000 // without an entry
		r = r.restoredAfter(10_000, ahead).restoredAfter(20_000, ahead)
		if after, _ := r.s.Session(key("c")); after.ExpiresAt != before.ExpiresAt+30_000 {
			t.Errorf("the session got %d ms more, want 30000", after.ExpiresAt-before.ExpiresAt)
		}
		want := func(left int, inStream ...string) {
			t.Helper()
			r.wantStream(stream, state.StreamPosition{}, 0, inStream...)
			c, _ := r.s.Session(key("c"))
			if retained, due := r.s.Stats().RetainedMessages, len(r.routeToSelf()); int(c.InboxMessages) != left || retained != left || due != 1-left {
				t.Errorf("%d queued, %d retained and %d delayed, want %d of each", c.InboxMessages, retained, 1-due, left)
			}
		}
		r.passTime(24_999)
		want(1, "kept")
		r.passTime(1001)
		want(0)
		r.checkStore()
	}
}

func TestRestorePostponesAnAckTimeout(t *testing.T) {
	r := newLegacyQueueRig(t, command.QueueOptions{AckTimeoutS: 10}, "a")
	r.wantJobs(r.worker("w"), "a")
	r = r.restoredAfter(60_000, 0)
	r.routeToSelf()
	other := r.worker("other")
	r.wantKicks(5000, 0)
	r.wantKicks(4000, 0)
	r.wantJobs(other)
	r.wantKicks(1000, 0)
	r.wantKicks(1000, 0)
	r.wantJobs(other, "a")
}
