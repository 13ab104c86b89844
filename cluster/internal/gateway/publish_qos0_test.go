package gateway

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// TestTurnsOfNodes: in one round a node has as many turns as members, and a share
// without connected members has none.
func TestTurnsOfNodes(t *testing.T) {
	nodes := []router.ShareNode{{Node: "n1", Members: 3}, {Node: "n2", Members: 1}, {Node: "n3", Members: 2}}
	got := map[string]int{}
	for turn := range uint32(12) {
		got[pickNode(nodes, turn).Node]++
	}
	if fmt.Sprint(got) != "map[n1:6 n2:2 n3:4]" {
		t.Errorf("two rounds give %v", got)
	}
	if pickNode(nil, 7) != nil || pickNode([]router.ShareNode{{Node: "n1"}}, 7) != nil {
		t.Error("a share without members has a turn")
	}
	turns := newShareTurns()
	g := &router.ShareRoute{Name: "g", Filter: "a/#"}
	if a, b := turns.next("t", g), turns.next("t", g); b != a+1 {
		t.Errorf("turns %d, %d", a, b)
	}
}

// TestForwardNamesPicks: a forward says which shares picked the node, and whether
// the plain subscribers get it, too.
func TestForwardNamesPicks(t *testing.T) {
	var got []string
	s := newForwardSink(func() uint64 { return 9 }, func(f *forwarded, m *command.Message) {
		got = append(got, fmt.Sprint(f.tenant, " ", string(m.Topic), " ", f.plain, " ", f.picks))
	})
	b := &lane.Batch{}
	plain, picked, both := outgoingOf("a", command.OriginKey{}), outgoingOf("b", command.OriginKey{}), outgoingOf("c", command.OriginKey{Shard: 1, Seq: 5, Low: 2})
	groups := []*router.ShareRoute{{Name: "g", Filter: "b/#"}, {Name: "h", Filter: "+"}}
	b.Body = appendForward(b.Body, &plain, plain.raw, true, nil)
	b.Body = appendForward(b.Body, &picked, picked.raw, false, groups)
	b.Body = appendForward(b.Body, &both, both.raw, true, groups[1:])
	frame := sealForward(9)(command.BatchHeader{Incarnation: 4, Seq: 1}, b)
	if err := s.handle("n1", frame); err != nil {
		t.Fatal(err)
	}
	if want := "[t a true [] t b false [{g b/#} {h +}] t c true [{h +}]]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %v", got, want)
	}
	for i := 8; i < len(frame); i++ {
		s := newForwardSink(func() uint64 { return 9 }, func(*forwarded, *command.Message) {})
		_ = s.handle("n1", frame[:i]) // whatever it is, it does not panic
	}
}

// TestForwardsOfManySharesFit_I27: a message that thousands of shares match makes no forward above a frame.
func TestForwardsOfManySharesFit_I27(t *testing.T) {
	const shares = 5000
	g := &router.ShareRoute{Name: strings.Repeat("x", 990), Filter: "a/#"}
	for node, want := range map[string]int{"n2": 10, "n1": 1} {
		gw, hops, taken := &Gateway{Node: &local.Node{NodeID: "n1"}}, []hop{{node: node, plain: true}}, 0
		for range shares {
			hops = gw.addPick(hops, &router.ShareNode{Node: node}, g)
		}
		for _, h := range hops {
			taken += len(h.picks)
		}
		if len(hops) != want || taken != shares {
			t.Errorf("%s: %d shares in %d forwards, want %d in %d", node, taken, len(hops), shares, want)
		}
		o := outgoingOf("a/b", command.OriginKey{})
		for _, h := range hops {
			if size := len(appendForward(nil, &o, o.raw, h.plain, h.picks)); h.node != gw.NodeID && size > peer.MaxPayload-session.MaxWhole-lane.BatchBytes {
				t.Errorf("%s: a forward of %d bytes leaves no room for the message", node, size)
			}
		}
	}
}
