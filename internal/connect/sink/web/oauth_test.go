package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// oauthHook returns the example, for an API that accepts one token and echoes any other.
func oauthHook(t *testing.T, issuer *connecttest.Issuer, accepted *atomic.Int32, pairs ...string) *Hook {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != fmt.Sprint("Bearer t0ken-", accepted.Load()) {
			http.Error(w, "invalid: "+got, http.StatusUnauthorized)
		}
	}))
	t.Cleanup(api.Close)
	h := NewHook(connecttest.Deployed(t, "oauth-webhook", append(pairs, "https://api.example.net", api.URL,
		"https://login.example.net", issuer.URL, "/run/secrets", issuer.Secrets)...)[0].To.HTTP, "c")
	t.Cleanup(h.Close)
	return h
}

func TestOAuth2TokenIsCachedAndRenewed(t *testing.T) {
	var accepted atomic.Int32
	issuer := connecttest.StartIssuer(t)
	h := oauthHook(t, issuer, &accepted)
	for _, step := range []struct {
		name                       string
		lifetime, accepted, issued int32
		want                       string
	}{
		{"first", 3600, 1, 1, "stored"},
		{"cached", 3600, 1, 1, "stored"},
		{"revoked", 1, 2, 2, "stored"},
		{"about to expire", 3600, 3, 3, "stored"},
		{"a new one fails, too", 3600, 0, 4, "refused"},
		{"repaired", 3600, 5, 5, "stored"},
	} {
		issuer.Lifetime.Store(step.lifetime)
		accepted.Store(step.accepted)
		got, err := connecttest.Store(t, h, "1")
		if got != step.want || issuer.Issued.Load() != step.issued || strings.Contains(fmt.Sprint(err), "t0ken") {
			t.Errorf("%+v: %s with %d tokens: %v", step, got, issuer.Issued.Load(), err)
		}
	}
	if got := issuer.Form.Load(); got != "audience=orders&grant_type=client_credentials&scope=orders.write" {
		t.Errorf("the token request was %s", got)
	}
}

func TestRejectedTokensDoNotExhaustTheQuota(t *testing.T) {
	issuer := connecttest.StartIssuer(t)
	issuer.Lifetime.Store(3600)
	h := oauthHook(t, issuer, new(atomic.Int32))
	for range 20 {
		if got, err := connecttest.Store(t, h, "1"); got != "refused" {
			t.Fatalf("%s: %v", got, err)
		}
	}
	if issued := issuer.Issued.Load(); issued > 4 {
		t.Errorf("20 attempts took %d tokens", issued)
	}
}

func TestFailingTokenEndpointBlamesNoMessage(t *testing.T) {
	issuer := connecttest.StartIssuer(t)
	h := oauthHook(t, issuer, new(atomic.Int32), "    oauth2:", "    path: =topic\n    oauth2:")
	for status, want := range map[int32]string{
		200: "refused", 307: "refused", 400: "refused", 401: "refused", 404: "refused", 429: "retry", 500: "retry",
	} {
		issuer.Status.Store(status)
		got, err := connecttest.Store(t, h, "1")
		if got != want || !sink.IsUnreachable(err) || strings.Contains(err.Error(), connecttest.ClientSecret) {
			t.Errorf("%d: %s, want %s: %v", status, got, want, err)
		}
		if err := h.Probe(t.Context()); !strings.Contains(fmt.Sprint(err), "invalid_client") {
			t.Errorf("%d: the check says %v", status, err)
		}
	}
}
