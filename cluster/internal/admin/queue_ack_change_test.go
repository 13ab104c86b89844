package admin_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestPartitionedQueueChangesToExplicitAnswers_I54(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const jobs, filter = 12, "$share/q/t/#"
		_, n := clustertest.WithGateway(t, func(*cluster.Config) {})
		queue := view.NewQueue{Name: "q", Filter: "t/#", Partitions: 4, Strategy: "hash_topic", QueueOptions: view.QueueOptions{Prefetch: 64}}
		if _, err := n.DeclareQueue(t.Context(), queue); err != nil {
			t.Fatal(err)
		}
		change := view.QueueChange{ExplicitAck: new(true)}
		wantRefusal := func(text string) {
			t.Helper()
			if _, err := n.ChangeQueue(t.Context(), "q", "t/#", change); err == nil || !strings.Contains(err.Error(), text) {
				t.Fatalf("the change returned %v, want %q", err, text)
			}
		}
		wantRefusal("would lose the order that hash_topic")
		change.Strategy = new("round_robin")
		old := newAnsweringWorker(t, n, filter, mqttc.Options{ClientID: "old", Clean: true})
		wantRefusal("has members")
		_ = old.Close()
		waitForQueue(t, n, "q", func(s view.Share) bool { return len(s.Members) == 0 })

		pub := clustertest.Dial(t, n, "pub", true, nil)
		for i := range jobs {
			clustertest.Publish(t, pub, fmt.Sprint("t/", i), "job", 1)
		}
		if s, err := n.ChangeQueue(t.Context(), "q", "t/#", change); err != nil || !s.Declared.ExplicitAck {
			t.Fatalf("the change returned %+v, %v", s.Declared, err)
		}
		w := newAnsweringWorker(t, n, filter, mqttc.Options{ClientID: "new", Clean: true})
		for range jobs {
			w.answer(w.take("job"), "done", 1, mqtt.Success)
		}
		waitForQueue(t, n, "q", func(s view.Share) bool { return s.Queue == 0 })
		clustertest.Publish(t, pub, "t/1", "not a job", 0)
		clustertest.Publish(t, pub, "t/1", "later", 1)
		w.take("later")
		change.ExplicitAck = new(false)
		wantRefusal("cannot be turned off")
	})
}
