package api

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

// fakeProvider takes the token in.GROUP for one of a member of that group.
func fakeProvider(login *view.OIDCLogin, roles ...RoleMapping) *SingleSignOn {
	return &SingleSignOn{
		Roles: roles, Login: func() *view.OIDCLogin { return login },
		Verify: func(_ context.Context, token string) (Identity, error) {
			if group, ok := strings.CutPrefix(token, "in."); ok {
				return Identity{Subject: "42", Groups: []string{group}, Expiry: time.Now().Add(time.Hour)}, nil
			}
			if token == "new.key" {
				return Identity{}, ErrUnverifiable
			}
			return Identity{}, errors.New("invalid")
		},
	}
}

// askOnLoopback ends a response that streams as soon as it has begun.
func askOnLoopback(t *testing.T, s *Server, method, path, bearer string) *httptest.ResponseRecorder {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	ctx = context.WithValue(ctx, http.LocalAddrContextKey, net.Addr(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	r, w := httptest.NewRequestWithContext(ctx, method, path, nil), httptest.NewRecorder()
	if r.Host = "localhost"; bearer != "" {
		r.Header.Set("Authorization", "Bearer "+bearer)
	}
	s.Handler().ServeHTTP(w, r)
	return w
}

func TestTokensAndKeysHaveTheSameAccess(t *testing.T) {
	parameter := regexp.MustCompile(`\{[a-z]+\}`)
	for _, tenant := range []string{"", "acme"} {
		for role := RoleViewer; role <= RoleAdmin; role++ {
			f, scopes, refused := apitest.New(), []string{"tenant:" + tenant + ".1"}, 0
			if f.Key(t, "root", "admin"); tenant == "" {
				scopes = nil
			}
			key := f.Key(t, "ann", role.String(), scopes...)
			s, err := newServer(Options{
				Node: f, NodeID: "n1", Gatherer: prometheus.NewRegistry(),
				Access: Access{APIKeys: true, SingleSignOn: fakeProvider(nil, RoleMapping{Group: "team", Role: role, Tenant: tenant})},
			})
			if err != nil {
				t.Fatal(err)
			}
			for _, row := range accessTable() {
				method, path, _ := strings.Cut(row.pattern, " ")
				path = parameter.ReplaceAllString(strings.TrimSuffix(path, "{$}"), "1")
				byKey, byToken := askOnLoopback(t, s, method, path, key).Code, askOnLoopback(t, s, method, path, "in.team").Code
				if byKey == 401 || (byKey == 403 || byToken == 401 || byToken == 403) && byKey != byToken {
					t.Errorf("%s as %s of %q: %d with a key, %d with a token", row.pattern, role, tenant, byKey, byToken)
				}
				if byToken == 403 {
					refused++
				}
			}
			if everything := role == RoleAdmin && tenant == ""; everything != (refused == 0) {
				t.Errorf("%s of %q is refused on %d routes", role, tenant, refused)
			}
		}
	}
}

func TestSingleSignOnAtTheGate(t *testing.T) {
	f := apitest.New()
	key, sre := f.Key(t, "root", "admin"), RoleMapping{Group: "sre", Role: RoleAdmin}
	login := &view.OIDCLogin{TokenEndpoint: "https://idp.example/a;b/token?x=1"}
	for _, c := range []struct {
		node         *apitest.Node
		access       Access
		path, bearer string
		status       int
		says         string
	}{
		{apitest.New(), Access{SingleSignOn: fakeProvider(login, sre)}, "/api/v1/status", "", 401, "flotilla login"},
		{f, Access{SingleSignOn: fakeProvider(login, sre)}, "/api/v1/status", key, 401, ""},
		{f, Access{SingleSignOn: fakeProvider(nil, sre), APIKeys: true}, "/api/v1/status", key, 200, ""},
		{f, Access{SingleSignOn: fakeProvider(nil, sre)}, "/api/v1/status", "in.sre", 200, ""},
		{f, Access{SingleSignOn: fakeProvider(nil, sre)}, "/api/v1/status", "in.sales", 403, `[\"sales\"]`},
		{f, Access{SingleSignOn: fakeProvider(nil, RoleMapping{Subject: "7", Role: RoleAdmin})}, "/api/v1/status", "in.", 403, ""},
		{f, Access{SingleSignOn: fakeProvider(nil, sre)}, "/api/v1/status", "forged", 401, ""},
		{f, Access{SingleSignOn: fakeProvider(nil, sre)}, "/api/v1/status", "new.key", 503, view.CodeProviderUnreachable},
		{f, Access{SingleSignOn: fakeProvider(nil, sre)}, "/api/v1/login", "", 503, view.CodeProviderUnreachable},
		{f, Access{SingleSignOn: fakeProvider(login, sre)}, "/api/v1/login", "", 200, login.TokenEndpoint},
		{f, Access{}, "/api/v1/login", "", 200, "{}"},
		{f, Access{SingleSignOn: fakeProvider(login, sre)}, "/ui", "", 200, " https://idp.example/a%3Bb/token "},
	} {
		s, err := newServer(Options{Node: c.node, NodeID: "n1", Access: c.access})
		if err != nil {
			t.Fatal(err)
		}
		w := askOnLoopback(t, s, "GET", c.path, c.bearer)
		if got := w.Header().Get("Content-Security-Policy") + w.Body.String(); w.Code != c.status || !strings.Contains(got, c.says) {
			t.Errorf("%s with %q: %d %.600s\nwant %d %s", c.path, c.bearer, w.Code, got, c.status, c.says)
		}
	}
}
