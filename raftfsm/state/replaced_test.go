package state_test

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestReplacedConnectionsOutliveTheSession_I9 follows replaced connections until each has reported its end or
// has lost its node.
func TestReplacedConnectionsOutliveTheSession_I9(t *testing.T) {
	for _, expiry := range []uint32{0, 60} {
		r := newRig(t, state.Options{})
		on := func(node string) func(*command.Connect) {
			return func(c *command.Connect) { c.Node, c.Incarnation, c.ExpiryS = node, 1, expiry }
		}
		expect := func(want ...uint64) {
			t.Helper()
			r.writeBack()
			r.restart()
			res := r.one(command.OK, conn("a", on("probe")))
			r.one(command.OK, disc(command.SessionRef{SessionKey: key("a"), Epoch: res.Epoch}, command.DisconnectNormal, 0))
			if !slices.EqualFunc(res.Earlier, want, func(o command.Owner, epoch uint64) bool { return o.Epoch == epoch }) {
				t.Fatalf("earlier connections %v, want the epochs %v", res.Earlier, want)
			}
			if owners := r.s.Owners(); len(owners) != len(want) {
				t.Fatalf("the leader watches the processes %v", owners)
			}
		}
		x1, x2, y := r.connect("a", on("x")), r.connect("a", on("x")), r.connect("a", on("y"))
		r.one(command.OK, disc(r.connect("a", on("z")), command.DisconnectLost, 0))
		expect(y.Epoch, x2.Epoch)
		r.do(disc(x2, command.DisconnectLost, 0))
		expect(y.Epoch, x1.Epoch)
		r.one(command.OK, command.AppendNodeLost(nil, &command.NodeLost{Node: "x", Incarnation: 1}))
		expect(y.Epoch)
		r.do(disc(y, command.DisconnectLost, 0))
		expect()
	}
}

// mReplaced is the model's entry for a replaced connection.
type mReplaced struct {
	key command.SessionKey
	command.Owner
}

func (m *model) noteReplaced(s *mSession) {
	if m.set.Guarantees && s.owner != nil {
		m.replaced = append(m.replaced, mReplaced{s.key, *s.owner})
	}
}

func (m *model) earlier(key command.SessionKey, prev command.Owner) (list []command.Owner) {
	named := map[string]bool{prev.Node: true}
	for _, c := range slices.Backward(m.replaced) {
		if c.key == key && !named[c.Node] {
			named[c.Node], list = true, append(list, c.Owner)
		}
	}
	return list
}
