package state_test

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestLoweredLimit_I27: an inbox, or a share, that is far above a limit that was lowered comes down over
// several publishes, and no single one drops all that is too much. It never grows, however large a message is
// (I29).
func TestLoweredLimit_I27(t *testing.T) {
	const had, small, large = 2000, 10, 5000
	for _, cold := range []bool{false, true} {
		for filter, flags := range map[string]command.PublishFlags{"w/#": command.ToInboxes, work: command.ToShares | command.KeepParked} {
			r := newShareRig(t, state.Options{HotBytes: 1, HotOffline: 1})
			a := r.connect("a")
			r.one(command.OK, sub(a, filters(1, filter)...))
			r.one(command.OK, disc(a, command.DisconnectLost, 0))
			r.carry()
			publish := func(flags command.PublishFlags, size int) (messages, bytes int) {
				r.one(command.OK, command.AppendPublish(nil, &command.Publish{Message: msg("w/x", strings.Repeat("x", size), 1), Flags: flags}))
				st := r.s.Stats()
				return int(st.InboxMessages), int(st.InboxBytes)
			}
			for range had {
				publish(flags, small)
			}
			if cold {
				r.writeBack()
			}
			_, was := publish(flags, small)
			lowered := command.ShardSettings{InboxOverflow: command.OverflowDropOldest, InboxMaxMessages: 100, InboxMaxBytes: 8000}
			r.one(command.OK, configureCmd(lowered))
			n, _ := publish(flags|command.DropFew, small)
			if n < had-100 || n >= had {
				t.Errorf("%s, cold %v: %d messages are left of %d after one publish", filter, cold, n, had)
			}
			if _, bytes := publish(flags|command.DropFew, large); bytes > was {
				t.Errorf("%s, cold %v: a large message made %d bytes of %d", filter, cold, bytes, was)
			}
			for range had / 50 {
				n, _ = publish(flags|command.DropFew, small)
			}
			if n > 100 {
				t.Errorf("%s, cold %v: %d messages are left in the end", filter, cold, n)
			}
			_, running := r.s.Digest()
			r.restart()
			if _, again := r.s.Digest(); again != running {
				t.Errorf("%s, cold %v: another digest after a restart", filter, cold)
			}
		}
	}
}

// TestLoweredLimitInOlderLogs_I20: there, the next publish drops all that is too much.
func TestLoweredLimitInOlderLogs_I20(t *testing.T) {
	r := newRig(t, state.Options{})
	a := r.connect("a")
	r.do(sub(a, filters(1, "x")...), disc(a, command.DisconnectLost, 0))
	for range 500 {
		r.one(command.OK, pub("x", "p", 1))
	}
	r.one(command.OK, configureCmd(command.ShardSettings{InboxOverflow: command.OverflowDropOldest, InboxMaxMessages: 100}))
	r.one(command.OK, pub("x", "p", 1))
	if n := r.s.Stats().InboxMessages; n != 100 {
		t.Errorf("%d messages are left", n)
	}
}
