package api

import (
	"crypto/sha256"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

func TestSessionChangesReachTheNodeAndTheAuditLog(t *testing.T) {
	f := apitest.New()
	c, err := client.New(client.Options{Endpoints: []string{serve(t, f)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseIdle()
	for _, id := range []string{"dev/1", "..", "a b?#%"} {
		if out, err := c.AddSubscription(t.Context(), id, view.NewSubscription{Filter: "a/+", QoS: 2}); err != nil || out.ClientID != id || out.QoS != 2 {
			t.Errorf("subscribe %q: %+v, %v", id, out, err)
		}
		if out, err := c.RemoveSubscription(t.Context(), id, "a/+/#"); err != nil || out != (view.Unsubscribed{ClientID: id, Filter: "a/+/#"}) {
			t.Errorf("unsubscribe %q: %+v, %v", id, out, err)
		}
		if out, err := c.PurgeInbox(t.Context(), id); err != nil || out != (view.Purged{ClientID: id, Purged: 10}) {
			t.Errorf("purge %q: %+v, %v", id, out, err)
		}
	}
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for i, want := range []string{`add-subscription {"filter":"a/+","qos":2}`, "remove-subscription ", `purge-inbox {"client_id":"dev/1","purged":5,`} {
		if e := f.Audited[i]; !strings.HasPrefix(e.Action+" "+e.Subject, want) || f.Calls[0] != actorAnonymous {
			t.Errorf("audit entry %+v by %q, want %s", e, f.Calls[0], want)
		}
	}
}

func TestSubscriptionWithoutQoSUsesQoS1(t *testing.T) {
	url := serve(t, apitest.New())
	for body, want := range map[string]string{`{"filter":"a"}`: `"qos":1`, `{"filter":"a","qos":0}`: `"qos":0`} {
		if _, out := call(t, "POST", url+"/api/v1/sessions/c/subscriptions", body); !strings.Contains(string(out), want) {
			t.Errorf("%s: got %s, want %s", body, out, want)
		}
	}
	c, err := client.New(client.Options{Endpoints: []string{url}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseIdle()
	for want, sub := range []view.NewSubscription{{Filter: "a", AtMostOnce: true}, {Filter: "a"}, {Filter: "a", QoS: 2}} {
		if out, err := c.AddSubscription(t.Context(), "c", sub); err != nil || int(out.QoS) != want {
			t.Errorf("%+v: got QoS %d, want %d: %v", sub, out.QoS, want, err)
		}
	}
}

func TestAPublishKeyOnlyPublishes(t *testing.T) {
	f := apitest.New()
	url, root := serve(t, f), f.Key(t, "root", "admin")
	as := func(key, method, path, body string) (int, []byte) {
		resp, raw := call(t, method, url+path, body, "Authorization", "Bearer "+key, "Content-Type", "application/json")
		return resp.StatusCode, raw
	}
	for _, scopes := range []string{`["publish"]`, `["tenant:acme","publish"]`} {
		var k view.APIKey
		status, raw := as(root, "POST", base+"/apikeys", `{"name":"k","role":"operator","scopes":`+scopes+`}`)
		if json.Unmarshal(raw, &k) != nil || status != 200 || !strings.Contains(string(raw), scopes) {
			t.Fatalf("create a key with %s: %d %s", scopes, status, raw)
		}
		for _, row := range accessTable() {
			method, path, _ := strings.Cut(row.pattern, " ")
			want := 403
			if row.role == RoleNone || strings.Contains(path, "/commands") { // see TestAPublishKeyManagesCommands
				continue
			} else if row.pattern == "POST "+base+"/messages" {
				want = 200
			}
			if status, raw := as(k.Key, method, strings.NewReplacer("{", "", "}", "").Replace(path), `{"topic":"a"}`); status != want {
				t.Errorf("%s with %s: %d %s", row.pattern, scopes, status, raw)
			}
		}
		if status, _ := as(k.Key, "POST", base+"/messages?tenant=other", `{"topic":"a"}`); (status == 403) != (len(k.Scopes) == 2) {
			t.Errorf("publish in another tenant with %s: %d", scopes, status)
		}
		// Released versions compare the SHA-256 of the key, and would then ignore the scope.
		_, stored, _ := f.APIKey(k.ID)
		if plain := sha256.Sum256([]byte(k.Key)); slices.Equal(stored, plain[:]) {
			t.Errorf("a released version would accept the key with %s", scopes)
		}
	}
	for _, body := range []string{
		`"role":"viewer","scopes":["publish"]`, `"role":"admin","scopes":["publish"]`, `"role":"operator","scopes":["metrics","publish"]`,
		`"role":"operator","scopes":["tenant:a","tenant:b"]`, `"role":"operator","scopes":["metrics","tenant:a"]`,
		`"role":"operator","scopes":["publish","other"]`,
	} {
		if status, raw := as(root, "POST", base+"/apikeys", `{"name":"bad",`+body+`}`); status != 422 {
			t.Errorf("%s: %d %s", body, status, raw)
		}
	}
}
