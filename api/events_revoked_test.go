package api

import (
	"bufio"
	"context"
	"crypto/sha256"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

// liveNode has an event whenever the test says so.
type liveNode struct {
	*apitest.Node
	events chan view.Event
}

func (n liveNode) OpenEvents(context.Context, view.EventQuery) (view.EventStream, error) {
	return n, nil
}

func (n liveNode) Next(ctx context.Context) ([]view.Event, string, error) {
	select {
	case e := <-n.events:
		return []view.Event{e}, e.ID, nil
	case <-ctx.Done():
		return nil, "at", nil
	}
}

func (n liveNode) Close() {}

// TestEventsEndWithTheKey: who has lost his key is told nothing more, also on a stream from before.
func TestEventsEndWithTheKey(t *testing.T) {
	n := liveNode{apitest.New(), make(chan view.Event, 1)}
	n.Key(t, "root", "admin")
	key := n.Key(t, "look", "viewer")
	eventsEnd(t, n, Access{}, key, func() error { return n.DropAPIKey(t.Context(), view.KeyID(key)) })
}

// TestEventsEndWithTheBootstrapKey: its file may hold another one, and be read again.
func TestEventsEndWithTheBootstrapKey(t *testing.T) {
	var hash atomic.Pointer[[]byte]
	change := func(key string) {
		sum := sha256.Sum256([]byte(key))
		b := sum[:]
		hash.Store(&b)
	}
	change("first")
	eventsEnd(t, liveNode{apitest.New(), make(chan view.Event, 1)}, Access{Bootstrap: func() []byte { return *hash.Load() }}, "first", func() error {
		change("second")
		return nil
	})
}

// eventsEnd reads events with a key, until that is taken back.
func eventsEnd(t *testing.T, n liveNode, access Access, key string, takeBack func() error) {
	t.Helper()
	url := serveWith(t, Options{Node: n, NodeID: "n1", Access: access})
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url+"/api/v1/events", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+key)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() && lines.Text() != "id: at" { // the first heartbeat
	}
	if err := takeBack(); err != nil {
		t.Fatal(err)
	}
	n.events <- view.Event{ID: "1", Type: "client.connected"}
	timeout := time.AfterFunc(10*time.Second, func() { resp.Body.Close() })
	defer timeout.Stop()
	for lines.Scan() {
		if strings.HasPrefix(lines.Text(), "event: ") {
			t.Fatalf("a key that was taken back still reads %q", lines.Text())
		}
	}
}
