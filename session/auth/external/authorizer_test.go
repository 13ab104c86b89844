package external

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
)

func TestAuthorizerResponses(t *testing.T) {
	for _, c := range []struct {
		status             int
		body, emqx5, emqx4 string
	}{
		{200, `{"result":"allow"}`, "allow", "allow"}, {200, `result=allow`, "allow", "allow"},
		{200, `{"result":"deny"}`, "deny", "deny"}, {200, `{"result":"ignore"}`, "ignore", "ignore"},
		{200, `ignore`, "ignore", "ignore"}, {200, `{}`, "ignore", "allow"}, {200, `{"result":false}`, "ignore", "deny"},
		{200, ``, "error", "allow"}, {200, `<html>`, "error", "error"}, {200, `{"result":`, "error", "error"},
		{204, ``, "allow", "deny"}, {302, ``, "error", "error"}, {401, ``, "error", "deny"},
		{403, `{"result":"allow"}`, "ignore", "deny"}, {404, `404 page not found`, "error", "error"},
		{404, `{"result":"deny"}`, "deny", "deny"}, {429, ``, "error", "error"}, {500, `{"result":"deny"}`, "error", "error"},
		{403, `<html>`, "error", "deny"}, {400, `<html>`, "error", "deny"},
	} {
		for emqx4, want := range map[bool]string{false: c.emqx5, true: c.emqx4} {
			a := &Authorizer{cfg: HookConfig{StatusDecides: emqx4}}
			got, err := a.judge(response{status: c.status, contentType: formType, body: []byte(c.body)}, "ann")
			if got.String() != want || (err != nil) != (want == "error") {
				t.Errorf("%d %s, emqx4 %v: %v, %v", c.status, c.body, emqx4, got, err)
			}
		}
	}
}

func TestAuthorizerRequests(t *testing.T) {
	seen := make(chan string, 1)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		seen <- fmt.Sprintf("%s %s %s", r.Method, r.RequestURI, body)
		w.WriteHeader(http.StatusNoContent)
	}))
	defer s.Close()
	get := HookConfig{URL: s.URL + "/acl/${topic}", Get: true, Body: map[string]string{"q": "${access}-${qos}-${retain}-${peerhost}"}}
	for _, c := range []struct {
		cfg         HookConfig
		topic, want string
	}{
		{HookConfig{URL: s.URL}, `"${username}`, `POST / {"action":"publish","clientid":"c","topic":"\"${username}","username":"ann"}`},
		{get, "a/b?", "GET /acl/a%2Fb%3F?q=2-1-true-127.0.0.1 "},
		{get, "a/../../health", "deny"},
	} {
		a, err := NewAuthorizer(c.cfg, nil)
		if err != nil {
			t.Fatal(err)
		}
		client := a.Reduce(authorizer.Client{Username: "ann", ClientID: "c", Host: "127.0.0.1", Port: "1"})
		result, err := a.Decide(t.Context(), client, authorizer.Question{Topic: c.topic, Publish: true, QoS: 1, Retain: true})
		got := result.String()
		if result == authorizer.Allow {
			got = <-seen
		}
		if got != c.want || client.Port != "" {
			t.Errorf("%s: %s, %v, %+v", c.topic, got, err, client)
		}
	}
}

func TestAuthorizerConfiguration(t *testing.T) {
	for field, want := range map[string]string{
		"${topic}${password}": "unknown placeholder", "${tenant}": "contains ${topic}", "${topic}": "contains ${tenant}",
	} {
		_, err := NewAuthorizer(HookConfig{URL: "http://127.0.0.1", Body: map[string]string{"f": field}}, []string{"*"})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", field, err)
		}
	}
}
