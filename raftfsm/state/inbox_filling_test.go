package state_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestFillingInboxesAreNamed: from half of a limit on, until they are an eighth below it, also after a
// restart and a change of the limit.
func TestFillingInboxesAreNamed(t *testing.T) {
	set := command.ShardSettings{InboxMaxMessages: 16, InboxOverflow: command.OverflowDropOldest}
	r := newShareRig(t, state.Options{Settings: set})
	want := func(want string) {
		t.Helper()
		var out []string
		list, all := r.s.Filling(2)
		for _, f := range list {
			out = append(out, fmt.Sprintf("%s %d%% %v", f.Key.ClientID, f.Percent, f.Filters))
		}
		if all > len(list) {
			out = append(out, fmt.Sprint("of ", all))
		}
		if got := strings.Join(out, ", "); got != want {
			t.Fatalf("filling: %q, want %q", got, want)
		}
	}
	fill := func(topic string, n int) {
		t.Helper()
		for range n {
			r.one(command.OK, pub(topic, "p", 1))
		}
	}
	refs := map[string]command.SessionRef{}
	for _, name := range []string{"a", "b", "c"} {
		refs[name] = r.connect(name)
		r.one(command.OK, sub(refs[name], filters(1, name+"/#")...))
	}
	fill("a/x", 7)
	want("")
	fill("a/x", 1)
	want("a 50% [a/#]")
	r.writeBack()
	r.restart()
	want("a 50% [a/#]")
	fill("b/x", 12)
	fill("c/x", 9)
	want("b 75% [b/#], c 56% [c/#], of 3")
	r.one(command.OK, ack(refs["b"], 0, 1, 2, 3, 4, 5, 6))
	want("c 56% [c/#], a 50% [a/#], of 3") // b has 6 of 16
	r.one(command.OK, ack(refs["b"], 0, 7))
	r.one(command.OK, command.AppendEndSession(nil, &command.EndSession{Key: key("c")}))
	want("a 50% [a/#]")
	set.InboxMaxMessages = 10
	r.one(command.OK, configureCmd(set))
	want("a 80% [a/#], b 50% [b/#]")
	m := r.member("m", 1, room(1))
	r.publish(1, "1", "2", "3", "4", "5", "6", "7", "8", "9")
	r.one(command.OK, disc(m, command.DisconnectLost, 1))
	r.carry()
	want(work + " 90% [w/#], a 80% [a/#], of 3")
}
