package failover

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/integration/internal/streamload"
)

// startStreams starts the workload of streams, declared queues and delayed messages. The function that it returns
// drains that workload, and adds its history to rec.
func startStreams(t *testing.T, c *harness.Cluster, rec *checker.Recorder, name string, seed uint64) (finish func()) {
	t.Helper()
	nodes := map[string]*harness.Node{}
	target := streamload.Cluster{
		Dial: func(ctx context.Context, node string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", nodes[node].MQTTAddr())
		},
		Admin: func(ctx context.Context, node string, call func(context.Context, streamload.Admin) error) error {
			api, err := client.New(client.Options{Endpoints: []string{"http://" + nodes[node].AdminAddr()}})
			if err != nil {
				return err
			}
			defer api.CloseIdle()
			return call(ctx, httpAdmin{api})
		},
	}
	for _, n := range c.Nodes {
		nodes[n.ID], target.Nodes = n, append(target.Nodes, n.ID)
	}
	load, err := streamload.Start(t.Context(), target, streamload.Options{
		Name: "streams-" + name, Seed: seed, Pace: 500 * time.Millisecond, Patience: 90 * time.Second, Now: rec.Now,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(load.Stop)
	return func() {
		if err := load.Finish(t.Context(), rec); err != nil {
			t.Errorf("streams: %v", err)
		}
	}
}

// httpAdmin gives the API client the methods of a node. It returns each list as one page.
type httpAdmin struct{ *client.Client }

func (a httpAdmin) QueueMessages(ctx context.Context, ref view.QueueRef, _ view.Query) (view.Page[view.QueueMessage], error) {
	list, err := a.Client.QueueMessages(ctx, ref, client.ListOptions{})
	return view.Page[view.QueueMessage]{Items: list.Items}, err
}

func (a httpAdmin) SelectDelayed(ctx context.Context, sel view.DelayedSelector, _ view.Query) (view.Page[view.DelayedMessage], error) {
	list, err := a.Client.SelectDelayed(ctx, sel, client.ListOptions{})
	return view.Page[view.DelayedMessage]{Items: list.Items}, err
}

func (a httpAdmin) RetryDeadLetters(ctx context.Context, name, filter, id string) (view.QueueResult, error) {
	return a.RetryDeadLetter(ctx, name, filter, id)
}

func (a httpAdmin) EndShare(ctx context.Context, name, filter string) error {
	return a.DeleteShare(ctx, name, filter)
}
