package lane

import (
	"testing"
	"testing/synctest"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// heldGroup answers an entry when the test says so.
type heldGroup struct{ answers []func(any, uint64, error) }

func (*heldGroup) IsLeader() bool { return true }
func (g *heldGroup) Propose(_ []byte, done func(any, uint64, error)) {
	g.answers = append(g.answers, done)
}

func TestLargeSecondEntryLeavesAtOnce(t *testing.T) {
	synctest.Test(t, largeSecondEntry) // the clock stands still, so no pause ends
}

func largeSecondEntry(t *testing.T) {
	g := &heldGroup{}
	m := NewMerger("n1", g, func() int64 { return 1 }, 1<<20)
	submit := func(bytes, want int) {
		t.Helper()
		m.Submit(make([]byte, bytes), func(command.BatchResult, uint64, error) {})
		if m.proposeNext(); len(g.answers) != want {
			t.Fatalf("%d entries after a batch of %d bytes, want %d", len(g.answers), bytes, want)
		}
	}
	submit(bytesPerCommand, 1)
	submit(1, 1)
	submit(BatchBytes, 2)
	submit(BatchBytes, 2)
	g.answers[0](nil, 1, nil)
	submit(1, 3)
}
