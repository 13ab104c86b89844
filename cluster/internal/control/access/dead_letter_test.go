package access_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// deadLetterChain declares three queues, each of which takes the dead letters of the one before, and makes ann a worker of all.
func (r *rig) deadLetterChain() *clustertest.Inbox {
	got := new(clustertest.Inbox)
	ann := r.dial("ann", mqttc.Options{OnMessage: got.OnMessage})
	for _, q := range []view.NewQueue{
		{Name: "last", Filter: "$dead/failed/#"},
		{Name: "failed", Filter: "$dead/work/#", QueueOptions: view.QueueOptions{DeadLetterQueue: "last"}},
		{Name: "work", Filter: "jobs/#", QueueOptions: view.QueueOptions{DeadLetterQueue: "failed"}},
	} {
		r.must(r.n.DeclareQueue(r.Context(), q))
		clustertest.Subscribe(r, ann, "$share/"+q.Name+"/"+q.Filter, 1)
	}
	return got
}

var lastDeadLetters = view.QueueRef{Name: "last", Filter: "$dead/failed/#", Dead: true}

func (r *rig) awaitDenied(topics ...string) {
	r.Helper()
	r.until("the denied dead letters", func() bool {
		page, _ := r.n.QueueMessages(r.Context(), lastDeadLetters, view.Query{Limit: 10})
		var got []string
		for _, m := range page.Items {
			if m.Reason == "denied" {
				got = append(got, m.Topic)
			}
		}
		return slices.Equal(got, topics)
	})
}

func TestDeadLetterNeedsItsOriginalTopic_I30(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newRig(t, "ann", "bob")
		all := view.Rule{Allow: "all", Topics: []string{"jobs/#", "$dead/#", "$share/#"}}
		r.rules("deny", view.Rule{Deny: "subscribe", Topics: []string{"jobs/pay/#", "$dead/work/jobs/late/#"}}, all)
		got, bob := r.deadLetterChain(), r.dial("bob", mqttc.Options{})
		var watched clustertest.Inbox
		watcher := r.dial("ann.watcher", mqttc.Options{OnMessage: watched.OnMessage})
		clustertest.Subscribe(t, watcher, "$dead/#", 1)

		clustertest.Publish(t, bob, "jobs/pay/1", "denied", 1)
		want := []string{"$dead/failed/$dead/work/jobs/pay/1"}
		r.awaitDenied(want...)
		clustertest.Publish(t, bob, "$dead/work/jobs/late/1", "denied in the middle", 1)
		want = append(want, "$dead/failed/$dead/work/jobs/late/1")
		r.awaitDenied(want...)
		const allowed = "$dead/work/jobs/mail=allowed"
		clustertest.Publish(t, bob, "$dead/work/jobs/mail", "allowed", 1)
		got.WaitFor(t, allowed)

		// A connector publishes its dead letters under topics for which it has no rule.
		clustertest.Publish(t, bob, "$dead/connector/-", "published", 1)
		watched.WaitFor(t, allowed, "$dead/connector/-=published")

		v, err := r.n.Access.Judge(t.Context(), view.AccessQuestion{User: "ann", Action: view.ActionReceive, Topic: want[0]}, false)
		if err != nil || !strings.Contains(v.Reason, "withholds it, because jobs/pay/1 is denied by rule") {
			t.Errorf("the explanation is %q (%v)", v.Reason, err)
		}

		r.rules("deny", all)
		r.must(r.n.RetryDeadLetters(t.Context(), lastDeadLetters.Name, lastDeadLetters.Filter, ""))
		got.WaitFor(t, allowed, want[0]+"=denied", want[1]+"=denied in the middle")
	})
}

func TestAuthorizerDecidesTheOriginalTopicOfADeadLetter(t *testing.T) {
	p := newPlatform(t, time.Hour)
	p.setRules("deny", view.Rule{Allow: "publish", Users: []string{"staff"}, Topics: []string{"$dead/#"}},
		view.Rule{Allow: "subscribe", Topics: []string{"$share/#"}})
	p.answer("pay/1", authorizer.Deny)
	got := p.deadLetterChain()
	clustertest.Publish(t, p.staff, "$dead/work/pay/1", "denied", 1)
	p.awaitDenied("$dead/failed/$dead/work/pay/1")
	clustertest.Publish(t, p.staff, "$dead/work/mail/1", "allowed", 1)
	got.WaitFor(t, "$dead/work/mail/1=allowed")
}
