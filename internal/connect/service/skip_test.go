package service

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestSkipNeedsTheHostAndTheToken(t *testing.T) {
	cluster := connecttest.StartBroker(t, connecttest.Script{})
	site := connecttest.StartBroker(t, sending("stuck", "fine"))
	target := connecttest.StartBroker(t, connecttest.Pubacks(map[string]mqtt.ReasonCode{
		"stuck": mqtt.QuotaExceeded,
	}))
	s := running(t, cluster.URL, fmt.Sprintf(
		"{from: {mqtt: {url: %q, topics: [a]}}, to: {mqtt: {url: %q}}}", site.URL, target.URL))
	await(t, s, func() bool { return s.status().Connectors[0].State == "waiting" })
	keys := *s.connectors["c"].keys.Main
	token := SkipToken(&keys, "c")
	keys.Cluster.Password = []byte("another")
	post := func(peer, name, token string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/skip/"+name, nil)
		r.RemoteAddr = peer
		r.SetPathValue("name", name)
		r.Header.Set(SkipHeader, token)
		s.serveSkip(w, r)
		return w
	}
	const local, remote = "127.0.0.1:1", "192.0.2.1:1"
	got := fmt.Sprint(post(remote, "c", token).Code, post(local, "c", "").Code,
		post(local, "c", SkipToken(&keys, "c")).Code, post(local, "other", token).Code)
	if got != "403 403 403 404" || len(site.Acked()) > 0 {
		t.Fatalf("statuses %s, acknowledged %v", got, site.Acked())
	}
	var skipped Skipped
	err := json.NewDecoder(post(local, "c", token).Body).Decode(&skipped)
	letters := cluster.Published()
	if err != nil || !strings.Contains(skipped.Reason, "0x97") || len(letters) != 1 ||
		string(letters[0].Payload) != "stuck" {
		t.Fatalf("skipped %+v, dead letters %+v: %v", skipped, letters, err)
	}
	await(t, s, func() bool { return len(site.Acked()) == 2 })
	if code := post(local, "c", token).Code; code != http.StatusConflict {
		t.Errorf("an empty queue: %d", code)
	}
}
