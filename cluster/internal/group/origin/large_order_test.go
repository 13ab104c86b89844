package origin

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// routingNode is a node that routes messages with a function.
type routingNode struct {
	originNode
	route func(o *state.Originated, done func(session.Outcome))
}

func (n *routingNode) RouteOrigin(_ context.Context, o *state.Originated, _ command.OriginKey, _ uint64, done func(session.Outcome)) {
	n.route(o, done)
}

// routeAll runs a pump over the messages for a minute of simulated time.
func routeAll(t *testing.T, items []state.Originated, route func(*state.Originated, func(session.Outcome))) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	src := &originList{items: items, last: uint64(len(items))}
	node := &routingNode{originNode: originNode{inc: 1, wg: new(sync.WaitGroup)}, route: route}
	NewPump(1, src, node, src.tell(rand.New(rand.NewPCG(1, 1)))).Run(ctx)
	node.wg.Wait()
}

// A large message can fail although its lanes work. It must then hold up its own publisher, and no other.
func TestFailedLargeMessageIsNotOvertaken_I4(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := command.SessionKey{ClientID: "a"}, command.SessionKey{ClientID: "b"}
		items := []state.Originated{{Seq: 1, Key: a}, {Seq: 2, Key: a}, {Seq: 3, Key: b}}
		items[0].Message.Body.Size = 1 << 24
		var mu sync.Mutex
		var got []uint64
		attempts := 0
		routeAll(t, items, func(o *state.Originated, done func(session.Outcome)) {
			mu.Lock()
			defer mu.Unlock()
			if o.Seq == 1 {
				attempts++
			}
			switch {
			case o.Seq == 1 && attempts == 1: // the target rejects the command
				time.AfterFunc(time.Second, func() { done(session.Outcome{Err: ErrPayloadGone}) })
			case o.Seq == 1 && attempts == 2: // the upload fails
				done(session.Outcome{Err: errCutLink})
			default:
				got = append(got, o.Seq)
				done(session.Outcome{})
			}
		})
		if want := []uint64{3, 1, 2}; !slices.Equal(got, want) {
			t.Errorf("routed %v, want %v", got, want)
		}
	})
}
