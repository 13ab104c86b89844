package session_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// slowCommits takes a delay for each change of subscriptions, and refuses any command with the filter "refused".
type slowCommits struct {
	*sessiontest.Node
	delay time.Duration
}

func (s slowCommits) Subscribe(ctx context.Context, ref command.SessionRef, subs []command.Subscription) ([]session.Granted, error) {
	if slices.ContainsFunc(subs, func(s command.Subscription) bool { return s.Filter == "refused" }) {
		return nil, session.ErrRefused(mqtt.QuotaExceeded, "over the limit")
	}
	time.Sleep(s.delay)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return s.Node.Subscribe(ctx, ref, subs)
}

func (s slowCommits) Unsubscribe(ctx context.Context, ref command.SessionRef, filters []string) ([]byte, error) {
	time.Sleep(s.delay)
	return s.Node.Unsubscribe(ctx, ref, filters)
}

func (r *rig) openSlow(delay time.Duration) *sessiontest.Client {
	n := r.nodes[0]
	backend := n.Backend()
	backend.Sessions = slowCommits{n, delay}
	n.Server = session.NewServer(session.DefaultConfig(), backend, nil, nil)
	return r.open(mqtt.V5, "c")
}

func subscribeTo(pid uint16, filter string) *mqtt.Subscribe {
	return &mqtt.Subscribe{PacketID: pid, Filters: []mqtt.SubscribeFilter{{Filter: filter, QoS: 1}}}
}

func TestBufferedSubscribesShareCommits(t *testing.T) {
	run(t, func(r *rig) {
		c, began := r.openSlow(30*time.Millisecond), time.Now()
		var subs, unsubs []mqtt.Packet
		for i := range 400 {
			subs = append(subs, subscribeTo(uint16(i+1), sprint(i)))
			unsubs = append(unsubs, &mqtt.Unsubscribe{PacketID: uint16(i + 1), Filters: []string{sprint(i - i%2)}})
		}
		c.MustSend(r.T, append(subs, unsubs...)...)
		for i := range 400 {
			if ack := expect[*mqtt.Suback](r, c); int(ack.PacketID) != i+1 || !slices.Equal(ack.Codes, []mqtt.ReasonCode{1}) {
				r.Fatalf("SUBACK %d: %+v", i+1, ack)
			}
		}
		for i := range 400 {
			want := []mqtt.ReasonCode{mqtt.Success, mqtt.NoSubscriptionExisted}[i%2:][:1]
			if ack := expect[*mqtt.Unsuback](r, c); int(ack.PacketID) != i+1 || !slices.Equal(ack.Codes, want) {
				r.Fatalf("UNSUBACK %d: %+v", i+1, ack)
			}
		}
		if took := time.Since(began); took > time.Second {
			r.Errorf("800 packets took %v", took)
		}
	})
}

func TestABadSubscribeDoesNotCostThoseBeforeIt(t *testing.T) {
	run(t, func(r *rig) {
		c := r.openSlow(30 * time.Millisecond)
		violation := subscribeTo(4, "$queue/t")
		violation.Filters[0].NoLocal = true
		c.MustSend(r.T, subscribeTo(1, "a"), subscribeTo(2, "refused"), subscribeTo(3, "b"), violation)
		for _, want := range []mqtt.ReasonCode{1, mqtt.QuotaExceeded, 1} {
			if ack := expect[*mqtt.Suback](r, c); ack.Codes[0] != want || (ack.ReasonString != "") != want.Failed() {
				r.Errorf("%+v, want %s", ack, want)
			}
		}
		c.ExpectDisconnect(r.T, mqtt.ProtocolError)
	})
}

// Each refused filter splits the batch, so the granted ones need a commit each: 27 s in all.
func TestRefusedFiltersDoNotTimeOutTheirBatch(t *testing.T) {
	run(t, func(r *rig) {
		c := r.openSlow(100 * time.Millisecond)
		p := &mqtt.Subscribe{PacketID: 1}
		var want []mqtt.ReasonCode
		for i := range 270 {
			p.Filters = append(p.Filters, mqtt.SubscribeFilter{Filter: sprint(i)}, mqtt.SubscribeFilter{Filter: "refused"})
			want = append(want, 0, mqtt.QuotaExceeded)
		}
		c.MustSend(r.T, p)
		answer, err := c.RecvWithin(time.Minute)
		if ack, ok := answer.(*mqtt.Suback); !ok || !slices.Equal(ack.Codes, want) {
			r.Errorf("%+v, %v", answer, err)
		}
	})
}
