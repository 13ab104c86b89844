package admin_test

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestBeginPublishKeepsTheOrder: what an operator publishes together waits for its commits together, too.
func TestBeginPublishKeepsTheOrder(t *testing.T) {
	clustertest.Simulate(t, testBeginPublishKeepsTheOrder)
}

func testBeginPublishKeepsTheOrder(t *testing.T) {
	n, _ := clustertest.StartCounted(t, clustertest.Config(t, t.TempDir()))
	var in clustertest.Inbox
	sub := clustertest.Dial(t, n, "sub", false, in.OnMessage)
	clustertest.Subscribe(t, sub, "a", 1)
	var commits []func() (view.Published, error)
	var want []string
	for i := range 100 {
		want = append(want, fmt.Sprint("a=", i))
		commits = append(commits, n.BeginPublish(t.Context(), &view.Message{Topic: "a", Payload: fmt.Sprint(i), QoS: 1}))
	}
	for i, commit := range commits {
		if out, err := commit(); err != nil || out.ReasonCode != 0 {
			t.Fatalf("message %d: %+v, %v", i, out, err)
		}
	}
	in.WaitFor(t, want...)
}
