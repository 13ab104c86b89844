package external

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/flotilla-mqtt/flotilla/session"
)

func TestTenantOfAnAnswer(t *testing.T) {
	for _, c := range []struct{ serves, clue, answers, want string }{
		{answers: "acme", want: "acme"},
		{serves: "acme", clue: "acme.1", want: "acme"},
		{serves: "acme", clue: "acme.1", answers: "beta"},
		{serves: "acme", clue: "beta.2"},
		{serves: "acme"},
	} {
		h, _ := hooked(HookConfig{Tenant: c.serves}, func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasPrefix(c.clue, c.serves) {
				t.Errorf("%+v: the service sees the password of another tenant", c)
			}
			says(200, `{"result":"allow","client_attrs":{"tns":"`+c.answers+`"}}`)(w, r)
		})
		p, err := h.Authenticate(t.Context(), &session.Credentials{Username: "ann", Tenant: c.clue})
		if p.Tenant != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%+v: %+v, %v", c, p, err)
		}
	}
}

// A token without its claim must not fall into the tenant of the operators.
func TestTenantOfAToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newKey("k")
		j, _ := running(t, t.TempDir(), publishes(key))
		j.cfg.TenantClaim = "org"
		for _, org := range []any{"acme", "", 7, nil} {
			text := token(key, claims{"org": org, "iat": 5})
			p, err := j.Authenticate(t.Context(), &session.Credentials{Password: []byte(text)})
			if (err == nil) != (org == "acme") || err == nil && (p.Tenant != org || p.Grant.IssuedAt.Unix() != 5) {
				t.Errorf("claim %v: %+v, %v", org, p, err)
			}
		}
	})
}
