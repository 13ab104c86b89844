package session_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func (r *rig) currentRef(id string) command.SessionRef {
	s, _ := r.cl.Session(id)
	return command.SessionRef{SessionKey: command.SessionKey{ClientID: id}, Epoch: s.Epoch}
}

func TestSuspendDelivery(t *testing.T) {
	run(t, func(r *rig) {
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 1, "t/#")
		r.arrive("t/before", false)
		c.ExpectPublish(r.T, "t/before", "x")
		server, ref := r.nodes[0].Server, r.currentRef("c")
		err := server.SuspendDelivery(r.Context(), ref, func(_ context.Context, sentTo uint64) error {
			if sentTo != 1 {
				r.Errorf("sent to %d, want 1", sentTo)
			}
			server.Enforce(fewer{}) // a review must not resume the delivery
			server.Review()
			r.arrive("t/during", false)
			c.ExpectNothing(r.T, time.Second)
			return nil
		})
		if err != nil {
			r.Fatal(err)
		}
		c.ExpectPublish(r.T, "t/during", "x")

		err = server.SuspendDelivery(r.Context(), ref, func(context.Context, uint64) error { return session.ErrUnavailable })
		if !errors.Is(err, session.ErrUnavailable) {
			r.Errorf("an unknown outcome: %v", err)
		}
		c.ExpectClosed(r.T)
	})
}

// The teardown of a connection keeps its filters, so a request that waits for them must give up.
func TestChangesEndWithTheirConnection(t *testing.T) {
	run(t, func(r *rig) {
		c, _ := r.durable(mqtt.V5, "c")
		server, ref := r.nodes[0].Server, r.currentRef("c")
		req := &session.SubscribeRequest{SubscribeFilter: mqtt.SubscribeFilter{Filter: "t"}}
		waiting := make(chan error, 1)
		err := server.SuspendDelivery(r.Context(), ref, func(ctx context.Context, _ uint64) error {
			brief, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			if _, err := server.UnsubscribeClient(brief, ref, "t", ""); !errors.Is(err, context.DeadlineExceeded) {
				r.Errorf("a request whose time runs out: %v", err)
			}
			go func() {
				_, err := server.SubscribeClient(r.Context(), ref, req, "")
				waiting <- err
			}()
			settle()
			c.Close()
			<-ctx.Done()
			return ctx.Err()
		})
		if other := <-waiting; !errors.Is(err, session.ErrStale) || !errors.Is(other, session.ErrStale) {
			r.Errorf("the running request: %v; the waiting one: %v", err, other)
		}
		r.durable(mqtt.V5, "c")
		if _, err := server.SubscribeClient(r.Context(), ref, req, ""); !errors.Is(err, session.ErrStale) {
			r.Errorf("a request for an earlier connection: %v", err)
		}
	})
}
