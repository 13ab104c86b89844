package security

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestAuthorizer follows a session to another node during an outage, and revokes a permission while a node is paused.
func TestAuthorizer(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	var result atomic.Value // for ann
	result.Store("allow")
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q struct{ Who string }
		_ = json.NewDecoder(r.Body).Decode(&q)
		switch word := result.Load(); {
		case q.Who != "ann":
			w.WriteHeader(http.StatusNoContent)
		case word == "down":
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			fmt.Fprintf(w, `{"result":%q}`, word)
		}
	}))
	t.Cleanup(s.Close)
	r := &revoker{TB: t, history: checker.NewRecorder()}
	r.c = harness.Start(t, harness.Options{Nodes: 3, Flags: []string{
		"--set", "auth.authorizer.url=" + s.URL, "--set", "auth.authorizer.cache=1h",
		"--set", `auth.authorizer.body={who: "${username}", what: "${action} ${topic}"}`,
	}})
	r.at = r.c.Nodes[0]
	prints := func(want string, args ...string) {
		t.Helper()
		harness.Wait(t, harness.Patience, fmt.Sprint(args), func(context.Context) error {
			if out, _ := harness.Command(t, r.at, args...); !strings.Contains(out, want) {
				return errors.New(out)
			}
			return nil
		})
	}
	ann, staff := r.party(r.c.Nodes[1], "desk", "ann", "", "a/#"), r.party(r.at, "staff", "staff", "")
	r.with(ann, "subscribe", func(context.Context) error { return ann.Close() })
	r.with(staff, "publish", func(ctx context.Context) error { return staff.publish(ctx, "a/1", "queued", false) })
	defer staff.Close()

	result.Store("down")
	ann.node, ann.filters = r.c.Nodes[2], nil
	r.with(ann, "resume", func(context.Context) error { return nil })
	prints("subscribe a/#: undecided", "explain", "client", "desk")
	prints("deliveries wait: the authorizer failed: it responded with status 503", "history", "client", "desk")
	if ann.has("queued") {
		t.Fatal("a message was delivered without a permission")
	}
	result.Store("allow")
	r.with(ann, "receive", func(context.Context) error { return testkit.True(ann.has("queued")) })
	r.with(ann, "publish", func(ctx context.Context) error { return ann.publish(ctx, "b", "cached", false) })

	prints("allowed by the authorizer", "acl", "test", "--user", "ann", "--action", "publish", "--topic", "b", "--qos", "1")
	result.Store("ignore") // the ACL has no default, which would allow without an authorizer
	prints("denied: no rule matches, and the authorizer ignores it", "explain", "topic", "b", "--user", "ann")
	result.Store("deny")
	prints("denied by the authorizer", "explain", "topic", "b", "--user", "ann")
	if err := ann.node.Pause(); err != nil {
		t.Fatal(err)
	}
	r.command("acl", "clear-cache", "--user", "ann") // succeeds once the paused node has lost its lease
	if err := ann.node.Resume(); err != nil {
		t.Fatal(err)
	}
	r.with(ann, "be refused", func(ctx context.Context) error {
		ack, err := ann.Publish(ctx, &mqtt.Publish{Topic: []byte("b"), QoS: 1})
		if err == nil && !ack.Code.Failed() {
			return harness.Never(errors.New("a cleared answer has allowed a publish"))
		}
		return err
	})
	defer ann.Close()
	prints("clear-authorizer-cache", "audit", "ls", "-o", "json")
}
