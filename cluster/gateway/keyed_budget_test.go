package gateway

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/lookup"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// stalledLookups is a node whose lookups wait until the test calls fail.
type stalledLookups struct{ pending []func() }

func (*stalledLookups) Plan() *lookup.Plan   { return lookup.NewPlan(&state.ControlView{}, "n1") }
func (*stalledLookups) Map() uint32          { return 1 }
func (*stalledLookups) Serves() bool         { return false }
func (*stalledLookups) Limit() time.Duration { return time.Minute }
func (n *stalledLookups) Go(fn func())       { n.pending = append(n.pending, fn) }

func (*stalledLookups) Ask(context.Context, string, byte, []byte) ([]byte, error) {
	return nil, local.ErrNoLeader
}

func (n *stalledLookups) fail() {
	for _, fn := range n.pending {
		fn()
	}
}

// stalledOn returns a keyedRoutes in which one message on a topic waits for its lookup.
func stalledOn(t *testing.T, topic string) (*keyedRoutes, *stalledLookups) {
	n := new(stalledLookups)
	k := &keyedRoutes{queue: lookup.NewQueue(lookup.NewClient(t.Context(), n, lookup.NewMetrics(nil)))}
	k.queue.Add("", []byte(topic), lookup.Step{Fail: func(error) {}})
	return k, n
}

func TestNewHolderAppliesBackpressureToAQueuedTopic(t *testing.T) {
	k, _ := stalledOn(t, "devices/1/cmd")
	k.budget.Charge(lookup.Publisher{ClientID: "c"}, lookup.PublisherBytes)
	closed, cancel := context.WithCancel(t.Context())
	cancel() // so a publish that has to wait fails
	for topic, waits := range map[string]bool{"devices/1/cmd": true, "devices/2/cmd": false} {
		o := outgoing{msg: &command.Message{Topic: []byte(topic), Publisher: "c"}}
		if err := k.admit(closed, &o); (err != nil) != waits || o.partial != waits {
			t.Errorf("a complete match of %s: %v, needs a lookup: %v", topic, err, o.partial)
		}
	}
}

func TestRetainedMessageBehindALookupIsCharged(t *testing.T) {
	k, n := stalledOn(t, "devices/1/state")
	o := outgoing{msg: &command.Message{Topic: []byte("devices/1/state"), Publisher: "c"}, raw: make([]byte, 4096)}
	var result error
	if !k.delaysStore(&o, func(_ command.Result, _ uint64, err error) { result = err }) {
		t.Fatal("the message was not queued")
	}
	if got := k.budget.Bytes(); got < int64(len(o.raw)) {
		t.Errorf("%d bytes are charged for a message of %d", got, len(o.raw))
	}
	n.fail()
	if got := k.budget.Bytes(); got != 0 || !errors.Is(result, local.ErrLeaseLost) {
		t.Errorf("after the lookup has failed, %d bytes are charged and the result is %v", got, result)
	}
}

// A connection's reader may hand over its next message while an earlier one is failing, or just after that.
func TestMessageBehindAFailureDoesNotOvertakeTheResend_I4(t *testing.T) {
	k, n := stalledOn(t, "t")
	message := func() *outgoing {
		return &outgoing{msg: &command.Message{Topic: []byte("t"), Publisher: "c", QoS: 1}, partial: true}
	}
	conn, closeConn := context.WithCancel(t.Context())
	during := &keyedMessage{outgoing: *message(), k: k}
	k.takes(conn, message(), func(session.Outcome) {
		during.charged = k.charge(&during.outgoing)
		closeConn()
	})
	n.fail()

	var results []error
	during.done = func(o session.Outcome) { results = append(results, o.Err) }
	during.run(&lookup.Result{}) // k has no gateway, so routing the message would panic
	k.takes(conn, message(), during.done)
	if len(results) != 2 || results[0] == nil || results[1] == nil || k.budget.Bytes() != 0 {
		t.Errorf("results %v, %d bytes charged: want two failures and no bytes", results, k.budget.Bytes())
	}
}
