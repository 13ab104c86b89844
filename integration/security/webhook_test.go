package security

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

const webhookSecret = "the secret of a test's receiver"

// receiver checks signatures, and fails the first request of each node.
type receiver struct {
	t     *testing.T
	nodes sync.Map
	ids   sync.Map // of the events, by "sender type client"
}

func (rc *receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	mac := hmac.New(sha256.New, []byte(webhookSecret))
	fmt.Fprintf(mac, "%s.%s.%s", r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp"), text)
	var body struct {
		Node string
		Data []struct{ ID, Type, Client string }
	}
	signed := r.Header.Get("webhook-signature") == "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil))
	if err := json.Unmarshal(text, &body); err != nil || !signed {
		rc.t.Errorf("signed %v, %v: %s", signed, err, text)
	}
	if _, known := rc.nodes.LoadOrStore(body.Node, true); !known {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	for _, e := range body.Data {
		rc.ids.Store(strings.TrimSpace(body.Node+" "+e.Type+" "+e.Client), e.ID)
	}
}

// await returns the id of an event, as soon as a node has posted it.
func (rc *receiver) await(n *harness.Node, event string) (id any) {
	rc.t.Helper()
	harness.Wait(rc.t, harness.Patience, event+" from "+n.ID, func(context.Context) error {
		id, _ = rc.ids.Load(n.ID + " " + event)
		return testkit.True(id != nil)
	})
	return id
}

// start returns the value of the key webhooks.
func (rc *receiver) start(t *testing.T) string {
	server := httptest.NewTLSServer(rc)
	t.Cleanup(server.Close)
	ca, secret := filepath.Join(t.TempDir(), "ca.pem"), filepath.Join(t.TempDir(), "secret")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	text := base64.StdEncoding.AppendEncode([]byte("whsec_"), []byte(webhookSecret))
	if err := errors.Join(os.WriteFile(ca, certificate, 0o600), os.WriteFile(secret, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("[{url: %q, ca: %q, secret_file: %q, events: [client, server, settings.changed]}]",
		server.URL, ca, secret)
}

// TestWebhooks: each node posts its own events from its start to its end, and those of the cluster.
func TestWebhooks(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	rc := &receiver{t: t}
	c := harness.Start(t, harness.Options{Nodes: 3, Env: []string{"FLOTILLA_WEBHOOKS=" + rc.start(t)}})
	one, other := c.Nodes[0], c.Nodes[1]
	admitted(t, one, "ann", device.Transient)
	harness.MustCommand(t, one, "settings", "set", "share.strategy", "sticky")
	if a, b := rc.await(one, "server.start"), rc.await(other, "server.start"); a == b {
		t.Errorf("two events have the id %v", a)
	}
	if a, b := rc.await(one, "settings.changed"), rc.await(other, "settings.changed"); a != b {
		t.Errorf("one event has the ids %v and %v", a, b)
	}
	rc.await(one, "client.connected ann")
	harness.Wait(t, harness.Patience, "the metrics", func(ctx context.Context) error {
		m, err := one.Metrics(ctx)
		return errors.Join(err, testkit.True(m.Sum("flotilla_webhook_delivered_total") >= 3),
			testkit.True(m.Sum("flotilla_webhook_failures_total") >= 1))
	})
	one.Stop(t)
	if len(one.Events("webhook.abandoned")) == 0 { // a machine that stands still may cost the last request
		rc.await(one, "client.disconnected ann")
		rc.await(one, "server.stop")
	}
	for _, event := range []string{"client.connected ann", "lease.acquired"} {
		if _, posted := rc.ids.Load(other.ID + " " + event); posted {
			t.Errorf("%s has posted %s", other.ID, event)
		}
	}
}
