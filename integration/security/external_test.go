package security

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	jose "github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/mqttc"
	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// provider is an identity provider and a login service on one port with TLS.
type provider struct {
	*httptest.Server
	key atomic.Pointer[jose.JSONWebKey]
}

func newProvider(t *testing.T) *provider {
	p, mux := new(provider), http.NewServeMux()
	p.rotate(t)
	mux.HandleFunc("GET /keys", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{p.key.Load().Public()}})
	})
	mux.HandleFunc("POST /login", func(w http.ResponseWriter, r *http.Request) {
		var q struct{ User, Word, From string }
		_ = json.NewDecoder(r.Body).Decode(&q)
		if q.Word != "secret of "+q.User || q.From != "127.0.0.1" || r.Header.Get("Authorization") != "Bearer b" {
			fmt.Fprint(w, `{"result":"deny"}`)
			return
		}
		fmt.Fprint(w, `{"result":"allow","acl":{"sub":["#"]}}`)
	})
	p.Server = httptest.NewTLSServer(mux)
	t.Cleanup(p.Close)
	return p
}

func (p *provider) rotate(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	p.key.Store(&jose.JSONWebKey{KeyID: rand.Text(), Key: key})
}

// token lets a user of the group plant publish below its own name.
func (p *provider) token(t *testing.T, user string, life time.Duration) []byte {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: p.key.Load()}, nil)
	if err != nil {
		t.Fatal(err)
	}
	text, err := jwt.Signed(signer).Claims(map[string]any{
		"iss": "idp", "aud": "mqtt", "sub": user, "exp": time.Now().Add(life).Unix(), "groups": "plant",
		"acl": []map[string]string{{"permission": "allow", "action": "publish", "topic": "${username}/#"}},
	}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return []byte(text)
}

// chain is the value of auth.chain. Its first issuer signs nothing, so each token passes it.
func (p *provider) chain(t *testing.T) string {
	ca, secret := filepath.Join(t.TempDir(), "ca.pem"), filepath.Join(t.TempDir(), "secret")
	if err := errors.Join(
		os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.Certificate().Raw}), 0o600),
		os.WriteFile(secret, []byte("\ufeffBearer b\r\n"), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(`[{type: builtin}, {type: jwt, jwks_url: "%[1]s/keys", ca: %[2]q, issuer: other, audience: mqtt}, `+
		`{type: jwt, jwks_url: "%[1]s/keys", ca: %[2]q, issuer: idp, audience: mqtt, groups_claim: groups}, `+
		`{type: http, url: "%[1]s/login", ca: %[2]q, authorization_file: %[3]q, `+
		`body: {user: "${username}", word: "${password}", from: "${peerhost}"}}]`, p.URL, ca, secret)
}

// decided connects as clients do: again and again, until it gets an answer.
func decided(t *testing.T, n *harness.Node, id string, edit func(*mqttc.Options)) (d *device.Device, err error) {
	t.Helper()
	harness.Wait(t, time.Minute, "a CONNACK for "+id, func(context.Context) error {
		if d, err = device.TryConnect(t, n, id, edit); errors.As(err, new(*mqttc.RefusedError)) {
			return nil
		}
		return err
	})
	return d, err
}

func admitted(t *testing.T, n *harness.Node, id string, edit func(*mqttc.Options)) *device.Device {
	t.Helper()
	d, err := decided(t, n, id, edit)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// TestTokensAndLoginService_I30: clients get what their token or the service gives them, on every node, until
// it expires or a rule of the cluster says otherwise.
func TestTokensAndLoginService_I30(t *testing.T) {
	harness.Long(t)
	p := newProvider(t)
	c := harness.Start(t, harness.Options{Nodes: 3, Env: []string{"FLOTILLA_AUTH_CHAIN=" + p.chain(t)}})
	password := func(word string) func(*mqttc.Options) {
		return func(o *mqttc.Options) { o.Username, o.Password = "eve", []byte(word) }
	}
	bearer := func(n int, user string, life time.Duration, will string) *device.Device {
		return admitted(t, c.Nodes[n], user, func(o *mqttc.Options) {
			o.Password, o.Will = p.token(t, user, life), &mqtt.Will{Topic: will, Payload: []byte(user + " is gone"), QoS: 1}
		})
	}
	publishes := func(d *device.Device, topic string, want mqtt.ReasonCode) {
		t.Helper()
		if ack, err := d.Publish(t.Context(), &mqtt.Publish{Topic: []byte(topic), Payload: []byte(topic), QoS: 1}); err != nil || ack.Code != want {
			t.Errorf("publish to %s: %v, %v; want %v", topic, ack.Code, err, want)
		}
	}
	var refused *mqttc.RefusedError
	if _, err := decided(t, c.Nodes[0], "eve", password("guess")); !errors.As(err, &refused) {
		t.Errorf("a wrong password: %v", err)
	}
	eve := admitted(t, c.Nodes[0], "eve", password("secret of eve"))
	eve.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "#", QoS: 1})
	publishes(eve, "eve/1", mqtt.NotAuthorized)
	ann := bearer(1, "ann", time.Hour, "ann/state")
	publishes(ann, "ann/1", mqtt.Success)
	publishes(ann, "plant/1", mqtt.NotAuthorized)

	harness.MustCommand(t, c.Nodes[1], "acl", "add", "--default", "deny", `{allow: all, groups: [plant], topics: ["plant/#"]}`)
	harness.MustCommand(t, c.Nodes[1], "acl", "add", `{deny: publish, users: [ann], topics: ["ann/#"]}`)
	publishes(ann, "plant/2", mqtt.Success)
	publishes(ann, "ann/2", mqtt.NotAuthorized)
	ann.Abort() // the rule has taken the will, too

	p.rotate(t)
	bearer(2, "bob", time.Hour, "plant/state").Abort()
	eve.Wait(t, 3)
	var told *mqttc.DisconnectError
	if err := bearer(2, "cat", 3*time.Second, "cat/state").WaitGone(t, 2*time.Minute); !errors.As(err, &told) || told.Code != mqtt.MaximumConnectTime {
		t.Errorf("a token expires: %v", err)
	}
	if got, want := eve.Wait(t, 4), []string{"ann/1", "plant/2", "bob is gone", "cat is gone"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	p.Close()
	if _, err := device.TryConnect(t, c.Nodes[0], "eve2", password("secret of eve")); err == nil || errors.As(err, &refused) {
		t.Errorf("an outage must neither let a client in nor refuse it: %v", err)
	}
	c.Nodes[2].Stop(t)
	c.Nodes[2].Start(t)
	admitted(t, c.Nodes[2], "dan", func(o *mqttc.Options) {
		o.EditConnect = func(cn *mqtt.Connect) { cn.AuthMethod, cn.AuthData = "JWT", p.token(t, "dan", time.Hour) }
	})
	harness.Healthy(t, c)
}
