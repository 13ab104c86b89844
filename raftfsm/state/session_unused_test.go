package state_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const dayMS = 24 * 3600_000

// leave leaves a session behind that subscribes to the topic with its name.
func (r *rig) leave(client string, expiryS uint32, more ...command.Subscription) command.SessionRef {
	ref := r.connect(client, func(c *command.Connect) { c.ExpiryS = expiryS })
	r.one(command.OK, sub(ref, append(filters(1, client), more...)...))
	r.one(command.OK, disc(ref, command.DisconnectNormal, 0))
	return ref
}

func TestUpgradeEndsOnlyTheOldExpiryLimit(t *testing.T) {
	for limit, want := range map[uint32]bool{command.NeverExpires: true, state.OldMaxSessionExpiryS: false} {
		r := newRig(t, state.Options{Settings: command.ShardSettings{FeatureLevel: 25, MaxSessionExpiryS: state.OldMaxSessionExpiryS}})
		r.leave("capped", command.NeverExpires)
		r.leave("short", 29*86400)
		before, _ := r.s.Session(key("capped"))
		r.after(dayMS)
		r.writeBack()
		r.one(command.OK, configureCmd(command.ShardSettings{FeatureLevel: 26, MaxSessionExpiryS: limit}))
		r.writeBack()
		r.restart()
		r.after(30 * dayMS)
		if in, kept := r.s.Session(key("capped")); kept != want || kept && in.OfflineSince() != before.OfflineSince() {
			t.Errorf("limit %d: kept %v, %+v", limit, kept, in)
		}
		if _, kept := r.s.Session(key("short")); kept {
			t.Errorf("limit %d: a session outlives the expiry that its client chose", limit)
		}
	}
}

func TestRestoreEndsTheOldExpiryLimit_I1(t *testing.T) {
	src := newRig(t, state.Options{Settings: command.ShardSettings{FeatureLevel: 25, MaxSessionExpiryS: state.OldMaxSessionExpiryS}})
	src.leave("offline", command.NeverExpires)
	src.one(command.OK, pub("offline", "x", 1))
	src.connect("connected", expiresAfter(command.NeverExpires))
	src.writeBack()
	b := backupOf(t, src.s, src.st)
	for limit, want := range map[uint32]bool{command.NeverExpires: true, state.OldMaxSessionExpiryS: false} {
		r := newRig(t, state.Options{Settings: command.ShardSettings{FeatureLevel: 26, MaxSessionExpiryS: limit}})
		b.stage(r, 3)
		r.one(command.OK, b.load())
		r.one(command.OK, step(command.RestoreOpen))
		r.after(31 * dayMS)
		for _, client := range []string{"offline", "connected"} {
			if _, kept := r.s.Session(key(client)); kept != want {
				t.Errorf("limit %d: session %s is kept: %v", limit, client, kept)
			}
		}
	}
}

func TestOnlyUnusedSessionsAreEvicted(t *testing.T) {
	r := newRig(t, state.Options{})
	r.leave("backlog", command.NeverExpires)
	r.one(command.OK, pub("backlog", "x", 1))
	r.leave("worker", command.NeverExpires, filters(1, "$share/g/jobs")...)
	r.leave("reader", command.NeverExpires, command.Subscription{Filter: "$stream/s", QoS: 1, Cursor: "1"})
	r.connect("connected")
	var old []command.SessionRef
	for _, name := range []string{"z", "a", "m"} {
		r.after(dayMS)
		old = append(old, r.leave(name, command.NeverExpires))
	}
	r.after(dayMS)
	r.leave("recent", command.NeverExpires)
	for _, limit := range []int{2, 10} {
		if got := r.s.UnusedSessions(r.s.Clock()-1, limit); !slices.Equal(got, old[:min(limit, 3)]) {
			t.Errorf("limit %d: got %v, want the first of %v", limit, got, old)
		}
	}
	r.one(command.OK, pub("z", "after the scan", 1))
	r.connect("a")
	for i, want := range []command.ResultCode{command.Occupied, command.StaleEpoch, command.OK} {
		r.one(want, command.AppendEndSession(nil, &command.EndSession{Key: old[i].SessionKey, Epoch: old[i].Epoch, IfUnused: true}))
	}
}

func TestListedClientsDropWhileOthersRefuse(t *testing.T) {
	r := newRig(t, state.Options{})
	r.one(command.OK, configureCmd(command.ShardSettings{InboxMaxMessages: 4, DropOldestFor: "dash*,user:viewer", DropOldestMessages: 2}))
	r.writeBack()
	r.restart()
	for client, want := range map[string]string{"dashboard": "2 false", "archive": "5 true"} {
		r.leave(client, 3600)
		for range 5 {
			r.one(command.OK, pub(client, "x", 1))
		}
		in, _ := r.s.Session(key(client))
		if _, refuses := r.s.Refuses("", []byte(client), "p"); fmt.Sprint(in.InboxMessages, refuses) != want {
			t.Errorf("%s has %d messages and refuses: %v, want %s", client, in.InboxMessages, refuses, want)
		}
	}
	ref := r.connect("tablet", func(c *command.Connect) { c.Username = "viewer" })
	r.one(command.OK, sub(ref, filters(1, "t")...))
	r.do(pub("t", "1", 1), pub("t", "2", 1))
	r.connect("tablet")
	if _, refuses := r.s.Refuses("", []byte("t"), "p"); refuses {
		t.Error("a session is still full after it has left the list")
	}
}
