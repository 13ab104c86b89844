package state_test

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const pacedMessages, messagesPerPause = 50, 20

// newPacedRig queues large messages for a member with capacity for all, and confirms no delivery.
func newPacedRig(t *testing.T, o state.Options) *shareRig {
	r := newShareRig(t, o)
	r.outages = 1
	r.member("worker", 1, room(100))
	for range pacedMessages {
		r.one(command.OK, command.AppendPublish(nil, &command.Publish{
			Message: msg("w/x", strings.Repeat("x", 8<<20/messagesPerPause), 1), Flags: command.ToShares,
		}))
	}
	return r
}

func (r *shareRig) wantUnconfirmed(want int) {
	r.t.Helper()
	if got := len(r.s.Origins(0, 1000)); got != want {
		r.t.Fatalf("%d deliveries are unconfirmed, want %d", got, want)
	}
}

func TestSharesWaitForTheConfirmationOfLargeMessages(t *testing.T) {
	r := newPacedRig(t, state.Options{})
	r.wantUnconfirmed(messagesPerPause)
	r.restartCold()
	first := r.s.Origins(0, 1)[0].Seq
	r.one(command.OK, command.AppendOriginDone(nil, &command.OriginDone{Seqs: []command.Range{{From: first, To: first + 4}}}))
	r.wantUnconfirmed(messagesPerPause)
	if last := r.s.Origins(0, 1000)[messagesPerPause-1].Seq; last != first+messagesPerPause+4 {
		t.Errorf("the last delivery is number %d, want five further ones", last-first+1)
	}
}

func TestUnavailableMemberPausesSharesOnlyBriefly(t *testing.T) {
	r := newPacedRig(t, state.Options{})
	for _, want := range []int{2 * messagesPerPause, pacedMessages} {
		r.restartCold()
		if r.now += 1000; r.s.NextDue() == 0 || r.s.NextDue() > r.now {
			t.Fatalf("a Tick is due at %d, want %d at the latest", r.s.NextDue(), r.now)
		}
		r.one(command.OK, command.AppendTickAt(nil, 0))
		r.wantUnconfirmed(want)
	}
}

func TestSharesAreNotPacedInMixedVersions(t *testing.T) {
	r := newPacedRig(t, optionsAt(25))
	r.wantUnconfirmed(pacedMessages)
}

func TestOriginPageStopsAtItsSize(t *testing.T) {
	r := newPacedRig(t, state.Options{})
	if small, large := len(r.s.OriginPage(0, 100, 1)), len(r.s.OriginPage(0, 100, 1<<20)); small != 1 || large != 3 {
		t.Errorf("pages of %d and %d entries, want 1 and 3", small, large)
	}
}
