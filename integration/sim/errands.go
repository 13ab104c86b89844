package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// errand is a series of requests about things that have a new name, and a check of what they must have achieved. It
// gives up at the first request that fails.
type errand func(o *operator, name string) error

// errands returns the errands of a run.
func errands() []errand {
	return []errand{restoreSession, removeSessions, restoreRetained, restoreStream, emptyQueue, retryJobs, cancelDelayed}
}

// addErrands adds an operator who runs errands, and one who removes a tenant and creates it again.
func (l *Workload) addErrands() {
	o, list := l.w.newOperator("errands"), errands()
	l.repeat(func(n int) {
		if o.awaitFault(l.stop, 500*time.Millisecond, 2*time.Second) {
			_ = list[o.rng.IntN(len(list))](o, fmt.Sprint(operatorName, n)) // a fault may fail any request
		}
	})
	landlord, seen := l.w.newOperator("landlord"), map[uint64]string{}
	l.repeat(func(n int) {
		_ = landlord.recreateTenant(fmt.Sprint(n), seen) // a fault may fail any request
		landlord.awaitFault(l.stop, 2*time.Second, 6*time.Second)
	})
}

// expect fails the run, and returns an error, unless an errand has found what its confirmed requests have left.
func (o *operator) expect(what string, got []string, want ...string) error {
	if !slices.Equal(got, want) {
		o.w.Failf("%s has %q, but the confirmed requests of the operator leave %q", what, got, want)
		return fmt.Errorf("%s is wrong", what)
	}
	return nil
}

// publish sends QoS 1 messages one after the other, and returns nil if the broker has accepted all.
func (o *operator) publish(user string, messages ...mqtt.Publish) error {
	return o.visit(mqttc.Options{Username: user}, func(ctx context.Context, mc *mqttc.Client) error {
		for _, p := range messages {
			p.QoS = 1
			if ack, err := mc.Publish(ctx, &p); err != nil || ack.Code.Failed() {
				return errors.Join(err, fmt.Errorf("the publish got the code %v", ack.Code))
			}
		}
		return nil
	})
}

// post returns a step that publishes through the admin API.
func (o *operator) post(topic string) func() error {
	return o.step("POST /messages", func(ctx context.Context, n *cluster.Node) error {
		out, err := n.BeginPublish(ctx, &view.Message{Topic: topic, QoS: 1})()
		if err == nil && mqtt.ReasonCode(out.ReasonCode).Failed() {
			err = errors.New(out.Reason)
		}
		return err
	})
}

// restorePart returns a step that imports entries of a backup.
func (o *operator) restorePart(source string, entries ...view.ImportEntry) func() error {
	return o.step("POST /sessions/import", func(ctx context.Context, n *cluster.Node) error {
		out, err := n.ImportData(ctx, view.Import{Source: source, FromBackup: true, Entries: entries})
		for _, r := range out.Results {
			if r.Outcome == view.ImportRefused || len(r.Problems) > 0 {
				err = errors.Join(err, fmt.Errorf("an entry is %s: %q", r.Outcome, r.Problems))
			}
		}
		return err
	})
}

// importedSession has the messages name/1 and name/2.
func importedSession(name string) view.ImportEntry {
	return view.ImportEntry{Session: &view.ImportSession{ClientID: name, ExpiryS: 3600, Messages: []view.ImportMessage{
		{Number: 1, Topic: name + "/1", QoS: 1}, {Number: 2, Topic: name + "/2", QoS: 1},
	}}}
}

// restoreSession restores a session, changes its queue and its subscriptions, and purges it.
func restoreSession(o *operator, name string) error {
	begin := time.Now()
	var queued []view.InboxMessage
	has := func(want ...string) func() error {
		return o.step("", func(ctx context.Context, n *cluster.Node) (err error) {
			var topics []string
			queued, _, err = n.SessionInbox(ctx, name, 10, false)
			for _, m := range queued {
				topics = append(topics, m.Topic)
			}
			if err != nil || time.Since(begin) > shortExpiry/2 { // a low mqtt.max_session_expiry may have ended it
				return errors.Join(err, errors.New("the queue is unknown"))
			}
			return o.expect("the queue of "+name, topics, want...)
		})
	}
	return inOrder(
		o.restorePart(name, importedSession(name)), has(name+"/1", name+"/2"),
		o.step("DELETE /sessions/{id}/inbox/{seq}", func(ctx context.Context, n *cluster.Node) error {
			return errorOf(n.PurgeInboxMessage(ctx, name, queued[0].Seq, o.name))
		}),
		o.step("POST /sessions/{id}/subscriptions", func(ctx context.Context, n *cluster.Node) error {
			return errorOf(n.AddSubscription(ctx, name, view.NewSubscription{Filter: name + "/#", QoS: 1}, o.name))
		}),
		o.post(name+"/3"),
		o.step("DELETE /sessions/{id}/subscriptions", func(ctx context.Context, n *cluster.Node) error {
			return errorOf(n.RemoveSubscription(ctx, name, name+"/#", o.name))
		}),
		o.post(name+"/4"), has(name+"/2", name+"/3"),
		o.step("DELETE /sessions/{id}/inbox", func(ctx context.Context, n *cluster.Node) error { return errorOf(n.PurgeInbox(ctx, name, o.name)) }),
		has(),
	)
}

// removeSessions restores two sessions, and deletes one by its ID and one by a pattern.
func removeSessions(o *operator, name string) error {
	gone := func(id string) func() error {
		return o.step("", func(ctx context.Context, n *cluster.Node) error {
			_, exists, err := n.Session(ctx, id, false)
			if err == nil && exists {
				o.w.Failf("the session %s exists after its confirmed removal", id)
			}
			return err
		})
	}
	return inOrder(
		o.restorePart(name+"a", importedSession(name+"a")), o.restorePart(name+"b", importedSession(name+"b")),
		o.step("DELETE /sessions/{id}", func(ctx context.Context, n *cluster.Node) error { return errorOf(n.EndSession(ctx, name+"a")) }),
		o.step("DELETE /sessions", func(ctx context.Context, n *cluster.Node) error {
			out, err := n.RemoveSessions(ctx, view.SessionSelector{Client: name + "b*"}, "", false)
			if err == nil && out.NextCursor != "" {
				err = errors.New("the removal is incomplete")
			}
			return err
		}),
		gone(name+"a"), gone(name+"b"),
	)
}

// restoreRetained restores a retained message, and deletes it.
func restoreRetained(o *operator, name string) error {
	has := func(want bool) func() error {
		return o.step("", func(ctx context.Context, n *cluster.Node) error {
			_, exists, err := n.RetainedMessage(ctx, name, false)
			if err == nil && exists != want {
				o.w.Failf("I13: after the operator's confirmed requests, %s has a retained message: %v", name, exists)
			}
			return err
		})
	}
	return inOrder(
		o.restorePart(name, view.ImportEntry{Retained: &view.ImportMessage{Topic: name, Payload: []byte("x"), QoS: 1}}), has(true),
		o.step("DELETE /retained", func(ctx context.Context, n *cluster.Node) error {
			return errorOf(n.DeleteRetained(ctx, name, false, false))
		}),
		has(false),
	)
}
