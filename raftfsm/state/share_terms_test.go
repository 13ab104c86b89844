package state_test

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

func keep(seconds uint32) command.ShareTerms {
	return command.ShareTerms{HasKeep: true, KeepS: seconds}
}

// join connects a client and makes it a member on its terms.
func (r *shareRig) join(client string, terms command.ShareTerms) command.SessionRef {
	r.t.Helper()
	ref := r.connect(client)
	r.one(command.OK, sub(ref, command.Subscription{Filter: work, QoS: 1, Terms: terms}))
	r.carry()
	return ref
}

func (r *shareRig) end(ref command.SessionRef) {
	r.t.Helper()
	r.one(command.OK, command.AppendEndSession(nil, &command.EndSession{Key: ref.SessionKey}))
	r.carry()
}

// later starts the machine again from its store, and lets time pass.
func (r *shareRig) later(ms int64) {
	r.t.Helper()
	r.writeBack()
	r.restart()
	r.now += ms
	r.one(command.OK, tick)
}

func TestKeptQueue(t *testing.T) {
	r := newShareRig(t, state.Options{})
	a := r.join("a", keep(60))
	r.publish(1, "1")
	r.end(a)
	r.publish(1, "2")
	r.later(59_999)
	r.wantView(work + " 0/2")

	b := r.join("b", command.ShareTerms{}) // it asks for nothing, so the queue is still kept
	r.later(100_000)
	r.want(b, "1:1 2:1")
	r.one(command.OK, command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: b, Filters: []string{work}}))
	r.carry()
	r.later(59_999)
	r.end(b) // the time counts from its UNSUBSCRIBE
	r.wantView(work + " 0/2")
	r.later(1)
	r.wantView("")
	if st := r.s.Stats(); st.Dropped.SessionEnded != 2 || st.SessionsExpired != 0 || st.InboxMessages != 0 {
		t.Errorf("after the end: %+v", st)
	}

	r.end(r.join("c", keep(command.NeverExpires)))
	r.later(1000 << 32)
	r.wantView(work + " 0/0")
	r.end(r.join("c", keep(0)))
	r.wantView("")
}

func TestEndShare(t *testing.T) {
	r := newShareRig(t, state.Options{})
	a := r.join("a", keep(60))
	r.publish(1, "1")
	end := command.AppendEndShare(nil, &command.EndShare{Filter: work, Share: r.s.Shares("", 1)[0].Number})
	r.one(command.Occupied, end)
	r.end(a)
	r.later(0)
	r.one(command.OK, end)
	if _, routes := r.s.Routes(); len(routes) != 0 || r.s.NextDue() != 0 {
		t.Errorf("routes %v, due at %d", routes, r.s.NextDue())
	}
	r.later(0)
	r.wantView("")
	r.end(r.join("a", keep(60)))
	r.one(command.NoMatch, end) // it comes late
	r.wantView(work + " 0/0")
}

// A kept queue outlives a recovery that loses its member. The time in a backup does not count.
func TestKeptQueueRecoveredAndRestored(t *testing.T) {
	src := newShareRig(t, state.Options{})
	src.join("a", keep(60))
	src.publish(1, "1")
	gone := []command.GoneMember{{Member: key("a"), Filter: work}}
	src.one(command.OK, command.AppendRecover(nil, &command.Recover{Gone: gone}))
	src.writeBack()

	b, dst := backupOf(t, src.s, src.st), newShareRig(t, state.Options{})
	dst.now += 86400_000
	b.stage(dst.rig, 10)
	dst.one(command.OK, b.load())
	dst.one(command.OK, step(command.RestoreOpen))
	dst.one(command.OK, tick)
	dst.later(59_999)
	dst.wantView(work + " 0/1")
	dst.later(1)
	dst.wantView("")
}

func TestShareOwnStrategy(t *testing.T) {
	r := newShareRig(t, state.Options{})
	a := r.join("a", command.ShareTerms{Strategy: command.ShareSticky})
	r.join("b", command.ShareTerms{})
	r.later(0)
	r.publish(1, "1", "2", "3")
	r.want(a, "1:1 2:1 3:1")
}

func TestShareOwnLimits(t *testing.T) {
	const drop = command.OverflowDropOldest
	for name, c := range map[string]struct {
		set     command.ShardSettings
		keepS   uint32
		queue   uint64
		refuses bool
	}{
		"those of an inbox":  {queue: 2},
		"messages":           {set: command.ShardSettings{ShareMaxMessages: 4}, queue: 4},
		"bytes":              {set: command.ShardSettings{ShareMaxBytes: 1}, queue: 1},
		"kept, with room":    {set: command.ShardSettings{ShareMaxMessages: 6}, keepS: 9, queue: 5},
		"kept and full":      {set: command.ShardSettings{ShareMaxMessages: 4}, keepS: 9, queue: 5, refuses: true},
		"kept, told to drop": {set: command.ShardSettings{KeptOverflow: drop}, keepS: 9, queue: 2},
	} {
		c.set.InboxMaxMessages, c.set.InboxOverflow = 2, drop
		r := newShareRig(t, state.Options{Settings: c.set})
		a := r.join("a", keep(c.keepS))
		r.do(sub(a, filters(1, "w/x")...), disc(a, command.DisconnectNormal, 0))
		r.do(pub("w/x", "a", 1), pub("w/x", "b", 1), pub("w/x", "c", 1))
		r.carry()
		r.publish(1, "1", "2", "3", "4", "5")
		r.want(a, "b:1 c:1") // the inbox stays with its own limit and policy
		_, refuses := r.s.Refuses("", []byte("w/x"), "pub")
		queue, full := r.s.Shares("", 1)[0].Queue, r.s.FullFilters(9)
		if queue != c.queue || refuses != c.refuses || (len(full) == 1) != c.refuses {
			t.Errorf("%s: %d wait, refuses %v, full filters %v", name, queue, refuses, full)
		}
	}
}

func TestLongQueueStaysOnDisk(t *testing.T) {
	r := newShareRig(t, state.Options{HotOffline: 16})
	r.end(r.join("a", keep(60)))
	for range 20 {
		r.publish(1, slices.Repeat([]string{strings.Repeat("x", 100)}, 200)...)
		r.writeBack()
		if hot, slots := r.s.Stats().HotMessages, state.RingSlots(r.s); hot > 16 || slots > 512 {
			t.Fatalf("%d messages and %d places in memory", hot, slots)
		}
	}
	r.wantView(work + " 0/4000")
}

// Messages that were queued without an id get one, the same for each member that asks.
func TestIdentifyWhatHasNoID(t *testing.T) {
	r := newShareRig(t, state.Options{})
	a := r.join("a", keep(60))
	r.publish(1, "same", "same")
	if r.fetch(a)[0].Msg.Identify {
		t.Error("a member that has not asked is told")
	}
	r.end(a)
	var ids []command.MessageID
	for _, client := range []string{"b", "c"} {
		ref := r.join(client, command.ShareTerms{Identify: true})
		r.later(1000)
		for _, d := range r.fetch(ref) {
			ids = append(ids, d.Msg.ID)
		}
		r.end(ref)
	}
	if len(ids) != 4 || ids[0] == ids[1] || !slices.Equal(ids[:2], ids[2:]) {
		t.Errorf("ids %v", ids)
	}
}

// The id of a will tells the time of day at which it fired, also where the group's clock is a day behind.
func TestWillID(t *testing.T) {
	for level, on := range map[uint32]bool{5: false, statetest.CurrentLevel: true} {
		r := newShareRig(t, optionsAt(level))
		wall := r.now + 86400_000
		ref := r.connect("a", func(c *command.Connect) {
			c.ConnectedAt, c.HasWill, c.Will = wall, true, command.Will{Message: msg("w/x", "gone", 1)}
		})
		r.later(5000)
		r.one(command.OK, disc(ref, command.DisconnectLost, 0))
		r.later(5000)
		id := r.s.Origins(0, 1)[0].Message.ID
		if ms := int64(binary.BigEndian.Uint64(id[:]) >> 16); id.IsZero() == on || on && ms != wall+5000 {
			t.Errorf("WillIDs %v: id %s of the time %d", on, id, ms)
		}
	}
}
