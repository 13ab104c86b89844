package access_test

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session/auth"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func allowOn(listener string) view.Rule {
	return view.Rule{Allow: "all", Listeners: []string{listener}, Topics: []string{"#"}}
}

// twoListeners returns a node that allows everything on the listener internal, and the address of that.
func twoListeners(t *testing.T) (*rig, string) {
	r, internal := &rig{TB: t, cfg: clustertest.Config(t, t.TempDir())}, clustertest.FreePort(t)
	r.cfg.Settings.Shards, r.cfg.Logger = 1, zap.NewNop()
	r.cfg.Listeners = []transport.ClientConfig{{Name: "internal", Addr: internal}}
	r.cfg.Session.Authenticator = &auth.Chain{Backends: []auth.Backend{&auth.Builtin{}}}
	r.start()
	t.Cleanup(func() { clustertest.Stop(t, r.n) })
	r.add("ann", "bob")
	r.rules("deny", allowOn("internal"))
	return r, internal
}

// inEffect returns the filters of a session that are not suspended.
func (r *rig) inEffect(id string) (filters []string) {
	page, err := r.n.Subscriptions(r.Context(), view.Query{Client: id, Limit: 100})
	r.must(page, err)
	for _, s := range page.Items {
		if s.SuspendedAt == nil {
			filters = append(filters, s.Filter)
		}
	}
	return filters
}

func (r *rig) session(id string) view.Session {
	s, _, _ := r.n.Session(r.Context(), id, false) // callers wait for a value
	return s
}

func (r *rig) leave(c *mqttc.Client, id string) {
	_ = c.Close()
	r.until("the end of a connection", func() bool { return !r.session(id).Connected })
}

func (r *rig) verdict(q view.AccessQuestion, want string) {
	r.Helper()
	if v, err := r.n.Access.Judge(r.Context(), q, false); err != nil || !strings.HasPrefix(v.Reason, want) {
		r.Errorf("%+v: got %q, %v, want %q", q, v.Reason, err, want)
	}
}

func TestASessionIsAuthorizedOnItsCurrentListener(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r, internal := twoListeners(t)
		ann, bob := r.dial("ann", mqttc.Options{URL: internal}), r.dial("bob", mqttc.Options{URL: internal})
		clustertest.Subscribe(t, ann, "own", 1)
		r.leave(ann, "ann")
		r.rules("deny", allowOn("internal"), allowOn("other"))
		r.must(r.n.AddSubscription(t.Context(), "ann", view.NewSubscription{Filter: "added", QoS: 1}, "test"))
		if _, err := r.n.AddSubscription(t.Context(), "ann", view.NewSubscription{Filter: "$SYS/#"}, "test"); err == nil {
			t.Error("a filter that no listener allows was added")
		}
		clustertest.Publish(t, bob, "own", "x", 1)
		clustertest.Publish(t, bob, "added", "x", 1)
		var got clustertest.Inbox
		r.dial("ann", mqttc.Options{URL: internal, OnMessage: got.OnMessage})
		got.WaitFor(t, "own=x", "added=x")

		ann = r.dial("ann", mqttc.Options{})
		r.until("the end of the subscriptions", func() bool { return r.session("ann").Connected && len(r.inEffect("ann")) == 0 })
		if _, err := r.n.AddSubscription(t.Context(), "ann", view.NewSubscription{Filter: "added"}, "test"); err == nil {
			t.Error("a connected client got the permission of another listener")
		}
		clustertest.Subscribe(t, bob, "own", 1)
		r.rules("deny", allowOn("mqtt"), allowOn("other")) // it differs only in the listener
		r.until("the review", func() bool { return r.session("bob").Connected && len(r.inEffect("bob")) == 0 })
		clustertest.Subscribe(t, ann, "own", 1)
	})
}

func TestAWillKeepsItsListener(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r, internal := twoListeners(t)
		r.rules("deny", allowOn("internal"), allowOn("mqtt"))
		var got clustertest.Inbox
		clustertest.Subscribe(t, r.dial("bob", mqttc.Options{URL: internal, OnMessage: got.OnMessage}), "will", 1)
		for id, url := range map[string]string{"ann.public": "", "ann.internal": internal} {
			r.leave(r.dial(id, mqttc.Options{URL: url, Will: &mqtt.Will{Topic: "will", Payload: []byte(id), QoS: 1, Delay: 3600}}), id)
		}
		r.rules("deny", allowOn("internal"))
		r.must(r.n.EndSession(t.Context(), "ann.public"))
		r.must(r.n.EndSession(t.Context(), "ann.internal"))
		got.WaitFor(t, "will=ann.internal")
	})
}

func TestVerdictsAndWarningsNameListeners(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r, internal := twoListeners(t)
		q := view.AccessQuestion{User: "ann", ClientID: "ann", Action: view.ActionPublish, Topic: "a"}
		r.verdict(q, "denied: no rule matches; on the listener internal, allowed by rule 1")
		for listener, want := range map[string]string{"internal": "allowed by rule 1", "typo": "denied: no rule matches; node "} {
			on := q
			on.Listener = listener
			r.verdict(on, want)
		}
		r.dial("ann", mqttc.Options{URL: internal})
		q.Node = *r.session("ann").Owner
		r.verdict(q, "allowed by rule 1")
		for listener, want := range map[string]bool{"mqtt": false, "internal": false, "mqtts": true, "typo": true} {
			out, err := r.n.Access.AddRule(t.Context(), view.NewRule{Rule: allowOn(listener)}, nil)
			if err != nil || strings.Contains(strings.Join(out.Warnings, ""), "has no listener") != want {
				t.Errorf("%s: got %q, %v", listener, out.Warnings, err)
			}
		}
	})
}

func TestAnImportCountsWhatTheACLDenies(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r, _ := twoListeners(t)
		r.rules("deny", view.Rule{Deny: "all", Topics: []string{"secret"}}, allowOn("internal"))
		for user, want := range map[string]int{"ann": 1, "": 0} {
			out, err := r.n.ImportData(t.Context(), view.Import{Source: "s", DryRun: true, Entries: []view.ImportEntry{{Session: &view.ImportSession{
				ClientID: "c", Username: user, ExpiryS: 60, Subscriptions: []view.NewSubscription{{Filter: "a"}, {Filter: "secret"}},
				Messages: []view.ImportMessage{
					{Number: 1, Topic: "a", QoS: 1}, {Number: 2, Topic: "secret", QoS: 1},
					{Number: 3, Topic: "secret", QoS: 2, State: view.ImportReceived, PacketID: 1},
				},
			}}}})
			r.must(out, err)
			if got := out.Results[0]; got.Messages != 3 || got.DeniedSubscriptions != want || got.DeniedMessages != want {
				t.Errorf("user %q: got %+v, want %d denied of each", user, got, want)
			}
		}
	})
}

func TestADeniedNameLosesNoJob(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newRig(t, "ann", "bob")
		secret := view.Rule{Deny: "subscribe", Topics: []string{"jobs/secret"}}
		r.rules("allow", secret)
		r.loseNoJob(t, func() {
			r.rules("allow", secret, view.Rule{Deny: "subscribe", Users: []string{"ann"}, Topics: []string{"$share/q/#"}})
		})
		r.verdict(view.AccessQuestion{User: "ann", Action: view.ActionSubscribe, Topic: "$share/q/jobs/#"}, "denied by rule 2")
	})
}

func TestARuleForAShareGoesBeforeTheAuthorizer(t *testing.T) {
	p := newPlatform(t, time.Hour)
	ann, _ := p.subscriber("ann", "$queue/jobs")
	p.setRules("deny", view.Rule{Deny: "subscribe", Topics: []string{"$share/$queue/#"}})
	p.until("ann to leave", func() bool { return p.session("ann").Connected && len(p.inEffect("ann")) == 0 })
	codes, _ := ann.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "$queue/jobs"}, mqtt.SubscribeFilter{Filter: "$share/own/jobs"})
	if len(codes) != 2 || codes[0] != mqtt.NotAuthorized || codes[1] != mqtt.Success {
		t.Errorf("got %v, want a refusal of only the first filter", codes)
	}
}
