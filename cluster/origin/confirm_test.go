package origin

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

func TestResendOfARelayIncludesTheLaterValues_I14(t *testing.T) {
	p := idlePump()
	for attempt, first := range []error{local.ErrLaneReset, nil} {
		for seq := uint64(1); seq <= 3; seq++ {
			if !p.start(&state.Originated{Seq: seq, Key: command.SessionKey{ClientID: "t"}, Flags: command.Relay}, 1) {
				t.Fatalf("attempt %d leaves out message %d", attempt, seq)
			}
		}
		p.answered(3, nil)
		p.answered(2, nil)
		p.answered(1, first)
	}
	if !slices.Equal(p.confirmed, []uint64{1, 2, 3}) || p.failures != 0 || p.open != 3 {
		t.Errorf("confirmed %v with %d failures and open at %d, want all three in order", p.confirmed, p.failures, p.open)
	}
}

// routeRecorder passes each routed message to the test, which answers it.
type routeRecorder struct {
	Node
	routed chan routeCall
}

type routeCall struct {
	seq    uint64
	resent bool
	done   func(session.Outcome)
}

func (routeRecorder) OriginLanes() uint64 { return 1 }
func (routeRecorder) MayRoute() bool      { return true }
func (routeRecorder) Go(fn func())        { go fn() }

func (n routeRecorder) RouteOrigin(_ context.Context, o *state.Originated, _ command.OriginKey, _ uint64, done func(session.Outcome)) {
	n.routed <- routeCall{o.Seq, o.Resent, done}
}

type fixedOrigins []state.Originated

func (l fixedOrigins) Origins(after uint64, _ int) []state.Originated { return slices.Clone(l[after:]) }
func (fixedOrigins) OriginLow() uint64                                { return 1 }

func TestChangeOfRouteWaitsAcrossARetry_I14(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := routeRecorder{routed: make(chan routeCall, 4)}
		list := fixedOrigins{{Seq: 1, Flags: command.Relay | command.Direct, AtMostOnce: true}, {Seq: 2, Flags: command.Relay}}
		go NewPump(1, list, n, func([]byte, func(error)) {}).Run(t.Context())
		for attempt, err := range []error{local.ErrLaneReset, nil} {
			call := <-n.routed
			if synctest.Wait(); call.seq != 1 || call.resent != (attempt > 0) || len(n.routed) > 0 {
				t.Fatalf("attempt %d routes %+v and %d more", attempt, call, len(n.routed))
			}
			call.done(session.Outcome{Err: err})
		}
		if call := <-n.routed; call.seq != 2 {
			t.Errorf("routed %d, want 2", call.seq)
		}
	})
}
