package access

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth"
	"github.com/flotilla-mqtt/flotilla/session/auth/guess"
)

// neighbours is the host of several keepers that ask each other. A node without questions hangs.
type neighbours struct {
	paperHost
	view      *state.ControlView
	questions map[string]*atomic.Pointer[wire.Questions]
	bytes     atomic.Int64 // of all answers
}

func newNeighbours(ids ...string) *neighbours {
	h := &neighbours{
		view:      &state.ControlView{Nodes: map[string]*state.NodeInfo{}},
		questions: map[string]*atomic.Pointer[wire.Questions]{},
	}
	for _, id := range ids {
		h.view.Nodes[id], h.questions[id] = &state.NodeInfo{Up: true}, new(atomic.Pointer[wire.Questions])
	}
	return h
}

func (h *neighbours) View() *state.ControlView { return h.view }

func (h *neighbours) Ask(ctx context.Context, node string, q byte, body []byte) ([]byte, error) {
	questions := h.questions[node].Load()
	if questions == nil {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	answer, err := questions.Answer(ctx, q, &wire.Dec{B: body})
	h.bytes.Add(int64(len(answer)))
	return answer, err
}

// start starts a process of a node, and returns the chain that its clients get.
func (h *neighbours) start(t *testing.T, id string, private bool) *auth.Chain {
	node := local.New(id, local.Config{Clock: time.Now}, zap.NewNop(), nil)
	t.Cleanup(func() { node.End(nil); node.Wait() })
	cfg := session.Config{Authenticator: &auth.Chain{Backends: []auth.Backend{&auth.Builtin{}}, PrivateVerdicts: private}}
	k, questions := New(node, h, &cfg), new(wire.Questions)
	k.Register(questions)
	k.Start(h)
	h.questions[id].Store(questions)
	return cfg.Authenticator.(auth.Tenants).Chain
}

// computations logs devices in with their right passwords, and counts the hashes that it took.
func computations(t *testing.T, g *guess.Guard, fleet string, devices int) (n int) {
	for i := range devices {
		name := fmt.Sprint(fleet, i)
		ok, err := g.Begin("", name, nil).Check(t.Context(), name, nil, func([]byte) bool { n++; return true })
		if !ok {
			t.Fatal(name, err)
		}
	}
	return n
}

func TestProofsReachEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newNeighbours("a", "b", "hangs", "old", "private", "z")
		h.questions["old"].Store(new(wire.Questions))
		if h.start(t, "private", true).SharedGuard() != nil {
			t.Error("a node with private verdicts shares them")
		}
		const devices, round = 2*proofPage + 1, 7 * proofPause
		a, b := h.start(t, "a", false).SharedGuard(), h.start(t, "b", false).SharedGuard()
		computations(t, h.start(t, "z", false).SharedGuard(), "first", devices)
		time.Sleep(round)
		if n := computations(t, a, "first", devices); n > 0 {
			t.Errorf("%d hashes for the clients of another node", n)
		}

		z := h.start(t, "z", false).SharedGuard()
		computations(t, z, "second", devices+1)
		time.Sleep(round)
		if n := computations(t, b, "second", devices+1); n > 0 {
			t.Errorf("%d hashes for the clients of a node that has restarted", n)
		}
		if n := computations(t, z, "first", devices); n > 0 {
			t.Errorf("%d hashes for clients that come back after a restart", n)
		}

		time.Sleep(round)
		h.bytes.Store(0)
		if time.Sleep(round); h.bytes.Load() > 1000 {
			t.Errorf("%d bytes in a round without logins", h.bytes.Load())
		}
	})
}

func TestTheBytesOfProofs(t *testing.T) {
	got := hex.EncodeToString(encodeProofs([]guess.Proof{{0: 0xaa, 15: 0xbb}}, guess.Cursor{Run: 300, Next: 7}))
	if want := "ac02" + "07" + "10" + "aa0000000000000000000000000000bb"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func FuzzDecodeProofs(f *testing.F) {
	f.Add(encodeProofs([]guess.Proof{{1}, {2}}, guess.Cursor{Run: 1, Next: 2}))
	f.Add([]byte{1, 1, 3, 'a', 'b', 'c'})
	f.Add([]byte{1, 1, 16})
	f.Fuzz(func(t *testing.T, answer []byte) {
		page, next, err := decodeProofs(answer)
		if err != nil {
			return
		}
		if again, at, err := decodeProofs(encodeProofs(page, next)); err != nil || at != next || !slices.Equal(again, page) {
			t.Errorf("%x is not read back: %v", answer, err)
		}
	})
}
