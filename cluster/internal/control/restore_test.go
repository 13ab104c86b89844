package control

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// interruptedLog is a soleLog with something that happens just before the next proposal.
type interruptedLog struct {
	*soleLog
	before func()
}

func (g *interruptedLog) IsLeader() bool {
	if f := g.before; f != nil {
		g.before = nil
		f()
	}
	return true
}

// TestRefusedRemovalRemovesNobody_I28: a restore that begins while a removal is being decided waits for that.
// Else the removal is refused, because an operation runs by then, and the node leaves all the same, with no
// operation that could be cancelled.
func TestRefusedRemovalRemovesNobody_I28(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l, log := soleLeader(t, "n1", "n2")
		begun := make(chan error, 1)
		meanwhile := &interruptedLog{soleLog: log, before: func() {
			go func() { _, err := c.beginRestore(t.Context(), l, RestoreRequest{Node: "n1"}); begun <- err }()
			synctest.Wait() // it waits, or it is done
		}}
		slow := &leader{merge: lane.NewMerger("n1", meanwhile, c.Now, 1<<20), turn: l.turn}
		go slow.merge.Run(t.Context())
		l.turn <- struct{}{} // as changeMember does
		_, err := c.begin(t.Context(), slow, c.newOperation("remove", "n2", "", 2), command.NodeRemoving, nil, false, nil)
		<-l.turn
		if is := c.groups.View().Nodes["n2"].State; (err == nil) != (is == command.NodeRemoving) {
			t.Errorf("the removal: %v; n2 is %s", err, is)
		}
		if restore := <-begun; (err == nil) == (restore == nil) {
			t.Errorf("the removal: %v; the restore: %v", err, restore)
		}
	})
}

// TestLateFailureOfARestore: the node that filled the shards says that it failed when the restore was given
// up, or is being opened, already. What was decided stays.
func TestLateFailureOfARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, phase := range []command.RestorePhase{command.RestoreClearing, command.RestoreOpening} {
			c, l, _ := soleLeader(t, "n1")
			reply, err := c.beginRestore(t.Context(), l, RestoreRequest{Node: "n1"})
			if err != nil {
				t.Fatal(err)
			}
			id, want := reply.Operation.ID, command.OperationRunning
			if phase == command.RestoreClearing {
				want = command.OperationCancelled
				_, err = c.cancelRestore(t.Context(), l, c.groups.View().Restore)
			} else {
				_, err = c.moveRestore(t.Context(), l, RestoreRequest{Do: RestoreOpen, ID: id})
			}
			if err != nil {
				t.Fatal(err)
			}
			if _, err := c.moveRestore(t.Context(), l, RestoreRequest{Do: RestoreFail, ID: id, Why: "the file is gone"}); err != nil {
				t.Fatal(err)
			}
			if op, _ := c.groups.View().Operation(id); op.State != want || c.groups.View().Restore.Phase != phase {
				t.Errorf("the restore is %s, its operation %s: %s %s", c.groups.View().Restore.Phase, op.State, op.Progress, op.Error)
			}
		}
	})
}

// TestCancelledRestoreStaysCancelled: the node that fills the shards tells how far it is once a second. What
// it says in the moment in which an operator gives the restore up does not make it run again, and end as
// done.
func TestCancelledRestoreStaysCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l, log := soleLeader(t, "n1")
		reply, err := c.beginRestore(t.Context(), l, RestoreRequest{Node: "n1"})
		if err != nil {
			t.Fatal(err)
		}
		id, cancelled := reply.Operation.ID, make(chan error, 1)
		meanwhile := &interruptedLog{soleLog: log, before: func() {
			go func() {
				_, err := c.changeMember(t.Context(), l, memberRequest{Do: memberCancel, ID: id})
				cancelled <- err
			}()
			synctest.Wait() // it waits, or it is done
		}}
		slow := &leader{merge: lane.NewMerger("n1", meanwhile, c.Now, 1<<20), turn: l.turn}
		go slow.merge.Run(t.Context())
		if _, err := c.moveRestore(t.Context(), slow, RestoreRequest{Do: RestoreProgress, ID: id, Done: 1}); err != nil {
			t.Error(err)
		}
		if err := <-cancelled; err != nil {
			t.Error(err)
		}
		if op, _ := c.groups.View().Operation(id); op.State != command.OperationCancelled {
			t.Errorf("it is %s: %s", op.State, op.Progress)
		}
	})
}

// TestRestoreIsNotRepeatedHalf: a restore has failed, and the node that is broken is being removed. Who
// repeats the restore meanwhile is refused, and nothing has changed: the failed one can be given up under the
// name that everybody knows.
func TestRestoreIsNotRepeatedHalf(t *testing.T) {
	c, l, _ := soleLeader(t, "n1", "n2")
	reply, err := c.beginRestore(t.Context(), l, RestoreRequest{Node: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	id := reply.Operation.ID
	if _, err := c.moveRestore(t.Context(), l, RestoreRequest{Do: RestoreFail, ID: id, Why: "the disk is broken"}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.begin(t.Context(), l, c.newOperation("remove", "n2", "", 2), command.NodeRemoving, nil, false, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := c.beginRestore(t.Context(), l, RestoreRequest{Node: "n1"}); err == nil {
		t.Error("it was not refused")
	}
	if r := c.groups.View().Restore; r.ID != id {
		t.Errorf("it is the restore %s now, and %s was begun", r.ID, id)
	}
}

// TestCancelledRestoreBringsNoSettings: a restore is given up when its shards are filled, and the node that
// fills them has not heard of it yet. What operators had set in the other cluster, and who had a key to it,
// stays there.
func TestCancelledRestoreBringsNoSettings(t *testing.T) {
	c, l, _ := soleLeader(t, "n1")
	reply, err := c.beginRestore(t.Context(), l, RestoreRequest{Node: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	id := reply.Operation.ID
	if _, err := c.cancelRestore(t.Context(), l, c.groups.View().Restore); err != nil {
		t.Fatal(err)
	}
	before, _ := c.groups.View().Operation(id)
	set := command.AppendSet(nil, &command.Set{Setting: command.Setting{Key: setting.KeyRetainedMax, Value: "7"}})
	for _, req := range []RestoreRequest{{Do: RestoreSet, ID: id, Commands: [][]byte{set}}, {Do: RestoreOpen, ID: id}} {
		if _, err := c.moveRestore(t.Context(), l, req); err == nil {
			t.Errorf("%s was not refused", req.Do)
		}
	}
	if got := c.groups.View().Settings[setting.KeyRetainedMax]; got != "" {
		t.Errorf("the setting of the backup is in force: %s", got)
	}
	if op, _ := c.groups.View().Operation(id); op.Progress != before.Progress {
		t.Errorf("the operation says %q, and said %q", op.Progress, before.Progress)
	}
}

// slowLog is a soleLog that keeps entries back until write is called.
type slowLog struct {
	*soleLog
	entries chan func()
}

func (g *slowLog) Propose(entry []byte, done func(any, uint64, error)) {
	g.entries <- func() { g.soleLog.Propose(entry, done) }
}

func (g *slowLog) write() {
	for f := range g.entries {
		f()
	}
}

// TestDecisionOfWhoHasGone_I28: an operator gives a restore up, and goes before he has the answer. What is
// told of the restore meanwhile does not make it run again.
func TestDecisionOfWhoHasGone_I28(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l, log := soleLeader(t, "n1")
		reply, err := c.beginRestore(t.Context(), l, RestoreRequest{Node: "n1"})
		if err != nil {
			t.Fatal(err)
		}
		id := reply.Operation.ID
		disk := &slowLog{log, make(chan func(), 10)}
		l.merge.Group = disk
		ctx, gone := context.WithCancel(t.Context())
		cancelled, told := make(chan error, 1), make(chan error, 1)
		go func() {
			_, err := c.changeMember(ctx, l, memberRequest{Do: memberCancel, ID: id})
			cancelled <- err
		}()
		synctest.Wait()
		gone()
		<-cancelled
		go func() {
			_, err := c.moveRestore(t.Context(), l, RestoreRequest{Do: RestoreProgress, ID: id, Done: 1})
			told <- err
		}()
		synctest.Wait()
		go disk.write()
		if err := <-told; err != nil {
			t.Error(err)
		}
		close(disk.entries)
		if op, _ := c.groups.View().Operation(id); op.State != command.OperationCancelled {
			t.Errorf("it is %s: %s", op.State, op.Progress)
		}
	})
}

// TestRestoredSettingsKeepWhatWasFormed: a backup brings the settings of another cluster. What this one was
// formed with stays: the machines of the shards have begun with it, and leases are counted by it.
func TestRestoredSettingsKeepWhatWasFormed(t *testing.T) {
	set := func(key, value string) []byte {
		return command.AppendSet(nil, &command.Set{Setting: command.Setting{Key: key, Value: value}})
	}
	v := &state.ControlView{Settings: map[string]string{
		setting.KeyInboxMessages: "100", setting.KeyInboxOverflow: "drop_oldest", setting.FormedPrefix + setting.KeyInboxOverflow: "refuse", setting.KeyMaxQoS: "2", setting.KeyLeaseLost: "5000", setting.KeyShareStrategy: "sticky",
	}}
	formed := setting.Formed(v)
	key := command.AppendPutAPIKey(nil, &command.PutAPIKey{Key: command.APIKey{ID: "k"}})
	keys := 0
	for _, cmd := range settingsHere(v, [][]byte{
		set(setting.FormedPrefix+setting.KeyInboxMessages, "1"), set(setting.FormedPrefix+setting.KeyInboxOverflow, "end_session"), set(setting.KeyInboxMessages, "7"), set(setting.KeyInboxOverflow, "end_session"),
		set(setting.KeyMaxSubscriptions, "9"), set(setting.KeyMaxQoS, "1"), set(setting.KeyLeaseLost, "60000"), set(setting.KeyLeaseRenew, "10000"), set(setting.KeyShareStrategy, "sticky"), set("of.a.newer.release", "x"), key,
	}) {
		if s, ok := asSetting(cmd); ok {
			v.Settings[s.Key] = s.Value
		} else {
			keys++
		}
	}
	if got := setting.Formed(v); got != formed {
		t.Errorf("a replica that is made now would begin with %+v, the others began with %+v", got, formed)
	}
	if got := setting.Current(v); got.InboxMaxMessages != 7 || got.InboxOverflow != command.OverflowEndSession || got.MaxSubscriptions != 9 {
		t.Errorf("the shards' settings did not come back: %+v", got)
	}
	for key, want := range map[string]string{setting.KeyLeaseLost: "5000", setting.KeyLeaseRenew: "", setting.KeyMaxQoS: "1", "of.a.newer.release": "x", setting.FormedPrefix + setting.KeyShareStrategy: ""} {
		if v.Settings[key] != want {
			t.Errorf("%s is %q, want %q", key, v.Settings[key], want)
		}
	}
	if keys != 1 {
		t.Errorf("%d API keys came back, want 1", keys)
	}
}
