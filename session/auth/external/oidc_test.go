package external

import (
	"encoding/json"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	jose "github.com/go-jose/go-jose/v4"
	"go.uber.org/zap"
)

const company = "https://idp.example/plant/"

// provides answers as a provider does. changes alter its discovery document.
func provides(changes claims, keys ...jose.JSONWebKey) http.HandlerFunc {
	document := claims{"issuer": company, "jwks_uri": "https://keys.example/set", "token_endpoint": company + "token"}
	for name, value := range changes {
		document[name] = value
	}
	return func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.String() {
		case "https://idp.example/plant/.well-known/openid-configuration":
			says(200, string(must(json.Marshal(document))))(w, r)
		case "https://keys.example/set":
			publishes(keys...)(w, r)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}
}

func operators(t *testing.T, dir string, h http.HandlerFunc) (*OIDC, *fake) {
	o := must(NewOIDC(OIDCConfig{
		Issuer: company, Audience: "ops", GroupsClaim: "groups", Dir: dir, MaxLifetime: 2 * time.Hour,
		DeviceAudiences: map[string][]string{"aud": {"mqtt"}},
	}))
	f := faked(o.jwt.keys.source, h)
	var running sync.WaitGroup
	running.Go(func() { o.Run(t.Context(), zap.NewNop()) })
	t.Cleanup(running.Wait) // it may be saving the keys
	return o, f
}

func operatorToken(key jose.JSONWebKey, changes claims) string {
	all := claims{"iss": company, "aud": "ops", "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
	for name, value := range changes {
		all[name] = value
	}
	return token(key, all)
}

func TestOperatorTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, now := newKey("k1"), time.Now().Unix()
		o, _ := operators(t, t.TempDir(), provides(nil, key))
		id, err := o.Verify(t.Context(), operatorToken(key, claims{"email": "bob@example.net", "groups": []string{"Site Reliability"}, "acl": 7}))
		want := Identity{Subject: "bob", Name: "bob@example.net", Groups: []string{"Site Reliability"}, Expiry: time.Unix(now+3600, 0)}
		if err != nil || !reflect.DeepEqual(id, want) {
			t.Errorf("%+v, %v", id, err)
		}
		for why, text := range map[string]string{
			"neither an API key":       "opaque",
			"the claim iss is":         operatorToken(key, claims{"iss": strings.TrimSuffix(company, "/")}),
			"the claim aud is":         operatorToken(key, claims{"aud": "mqtt"}),
			"password of an MQTT":      operatorToken(key, claims{"aud": []string{"ops", "mqtt"}}),
			"it expired":               operatorToken(key, claims{"exp": now}),
			"valid for 3h0m0s":         operatorToken(key, claims{"iat": now - 7200, "exp": now + 3600}),
			"valid for 2h0m1s":         operatorToken(key, claims{"iat": now, "exp": now + 7201}),
			"the claim iat":            operatorToken(key, claims{"iat": nil}),
			"the claim cnf":            operatorToken(key, claims{"cnf": claims{"jkt": "x"}}),
			"its header has":           strings.Repeat("A", maxHeader) + operatorToken(key, nil),
			"the claim sub":            operatorToken(key, claims{"sub": nil}),
			"subject of up to 255":     operatorToken(key, claims{"sub": strings.Repeat("b", 256)}),
			"logout token":             operatorToken(key, claims{"events": claims{logoutEvent: claims{}}}),
			"too many groups":          operatorToken(key, claims{"_claim_names": claims{"groups": "src1"}}),
			"invalid signature":        operatorToken(newKey("k1"), nil),
			"the issuer has no such k": operatorToken(newKey("k9"), nil),
		} {
			if _, err := o.Verify(t.Context(), text); outcome(err) != "refused" || !strings.Contains(err.Error(), why) {
				t.Errorf("%v, want a refusal with %q", err, why)
			}
		}
	})
}

func TestNodeStartsWithoutItsProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, next, dir := newKey("k1"), newKey("k2"), t.TempDir()
		first, _ := operators(t, dir, provides(nil, key))
		synctest.Wait()
		before, _ := first.Endpoints()
		o, provider := operators(t, dir, says(502, ""))
		if _, err := o.Verify(t.Context(), operatorToken(key, nil)); err != nil {
			t.Errorf("a token with a saved key: %v", err)
		}
		if e, _ := o.Endpoints(); e != before || e.Token != company+"token" {
			t.Errorf("the saved endpoints: %+v", e)
		}
		if _, err := o.Verify(t.Context(), operatorToken(next, nil)); outcome(err) != "undecided" {
			t.Errorf("a token with a key that cannot be fetched: %v", err)
		}
		provider.set(provides(nil, next))
		if _, err := o.Verify(t.Context(), operatorToken(next, nil)); err != nil {
			t.Errorf("after the outage: %v", err)
		}
	})
}

func TestDiscoveryDocumentsThatAreRefused(t *testing.T) {
	for why, changes := range map[string]claims{
		"names the issuer":         {"issuer": "https://other.example"},
		"not a discovery document": {"jwks_uri": ""},
		"not an https URL":         {"jwks_uri": "http://keys.example/set"},
	} {
		synctest.Test(t, func(t *testing.T) {
			key := newKey("k1")
			o, _ := operators(t, t.TempDir(), provides(changes, key))
			_, err := o.Verify(t.Context(), operatorToken(key, nil))
			if _, known := o.Endpoints(); known || outcome(err) != "undecided" || !strings.Contains(err.Error(), why) {
				t.Errorf("%v: endpoints known: %t, %v", changes, known, err)
			}
		})
	}
}

func TestUnsafeEndpointsDoNotStopTheKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newKey("k1")
		o, _ := operators(t, t.TempDir(), provides(claims{
			"device_authorization_endpoint": "http://idp.example/device", "authorization_endpoint": "javascript:alert(1)",
		}, key))
		_, err := o.Verify(t.Context(), operatorToken(key, nil))
		if e, _ := o.Endpoints(); err != nil || e.Device+e.Authorization != "" || e.Token == "" {
			t.Errorf("%+v, %v", e, err)
		}
	})
}
