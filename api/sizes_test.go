package api

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

// TestListsOfTheLongestTopics: a page may end with a topic as long as mqtt.max_topic_bytes allows, and its
// cursor leads on. A share has a name of that length besides.
func TestListsOfTheLongestTopics(t *testing.T) {
	f := apitest.New()
	f.RetainedItems = nil
	for _, c := range "ab%" {
		f.RetainedItems = append(f.RetainedItems, view.Retained{Topic: strings.Repeat(string(c), 65535)})
	}
	base := serve(t, f) + "/api/v1/retained"
	seen, cursor := 0, ""
	for range f.RetainedItems {
		resp, raw := call(t, "GET", base+"?limit=1&cursor="+cursor, "")
		var page view.List[view.Retained]
		if err := json.Unmarshal(raw, &page); err != nil || resp.StatusCode != 200 {
			t.Fatalf("page %d: %d %.200s", seen+1, resp.StatusCode, raw)
		}
		seen += len(page.Items)
		cursor = page.Meta.NextCursor
	}
	if seen != len(f.RetainedItems) {
		t.Errorf("%d of %d", seen, len(f.RetainedItems))
	}
	for _, r := range f.RetainedItems {
		if resp, raw := call(t, "GET", base+"/"+url.PathEscape(r.Topic), ""); resp.StatusCode != 200 {
			t.Errorf("%.3s...: %d %.200s", r.Topic, resp.StatusCode, raw)
		}
	}
	if resp, raw := call(t, "GET", strings.Replace(base, "retained", "shares", 1)+"?cursor="+encodeCursor("shares", strings.Repeat("s", 2*65535+20)), ""); resp.StatusCode != 200 {
		t.Errorf("shares: %d %.200s", resp.StatusCode, raw)
	}
}

// TestNumbersThatDoNotFit are mistakes of the caller: he is told so, and nothing else is done instead.
func TestNumbersThatDoNotFit(t *testing.T) {
	f := apitest.New()
	url := serve(t, f) + "/api/v1"
	for _, c := range []struct{ method, path, body string }{
		{"POST", "/messages", `{"topic":"a","properties":{"expiry_s":4294967296}}`},
		{"POST", "/messages", `[{"topic":"a","properties":{"expiry_s":4294967296}}]`},
		{"POST", "/join-tokens", `{"ttl_s":60,"uses":4294967297}`},
		{"GET", "/groups/4294967296", ""},
		{"POST", "/groups/4294967297/transfer", `{"to":""}`},
	} {
		if resp, raw := call(t, c.method, url+c.path, c.body, "Content-Type", "application/json"); resp.StatusCode != 422 {
			t.Errorf("%s %s %s: %d %s", c.method, c.path, c.body, resp.StatusCode, raw)
		}
	}
}

// TestSettingsKeepTheirNumbers: 0.4 is not 0, which may stand for no limit; the cluster refuses it.
func TestSettingsKeepTheirNumbers(t *testing.T) {
	f := apitest.New()
	url := serve(t, f) + "/api/v1/settings?dry_run=true"
	for sent, want := range map[string]string{"0.4": "0.4", "1.5": "1.5", "1000000": "1000000", "1e6": "1000000", "-3": "-3"} {
		resp, raw := call(t, "PATCH", url, `{"retained.max_messages":`+sent+`}`, "Content-Type", "application/json")
		var out view.ChangedSettings
		if err := json.Unmarshal(raw, &out); err != nil || len(out.Items) != 1 || out.Items[0].Value != want {
			t.Errorf("%s: %d %s", sent, resp.StatusCode, raw)
		}
	}
}
