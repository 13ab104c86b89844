package security

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	jose "github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// provider is an identity provider and a login service. Each is a process of its own.
type provider struct {
	dir         string
	keys, login *service
	key         *jose.JSONWebKey
}

func newProvider(t *testing.T) *provider {
	p := &provider{dir: t.TempDir()}
	harness.WriteCertificate(t, p.file("ca.pem"), p.file("cert.pem"), p.file("key.pem"))
	p.rotate(t)
	p.keys, p.login = startService(t, "keys", p.dir), startService(t, "login", p.dir)
	return p
}

func (p *provider) file(name string) string { return filepath.Join(p.dir, name) }

// rotate publishes a new key in place of the old one.
func (p *provider) rotate(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	p.key = &jose.JSONWebKey{KeyID: rand.Text(), Key: key}
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{p.key.Public()}})
	next := p.file("next.json")
	err = errors.Join(err, os.WriteFile(next, set, 0o600), os.Rename(next, p.file("keys.json")))
	if err != nil {
		t.Fatal(err)
	}
}

// token lets a user of the group plant publish below its own name.
func (p *provider) token(t *testing.T, user string, life time.Duration) []byte {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: p.key}, nil)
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
	ca, secret := p.file("ca.pem"), p.file("secret")
	if err := os.WriteFile(secret, []byte("\ufeffBearer b\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(`[{type: builtin}, `+
		`{type: jwt, jwks_url: %[1]q, ca: %[2]q, issuer: other, audience: mqtt}, `+
		`{type: jwt, jwks_url: %[1]q, ca: %[2]q, issuer: idp, audience: mqtt, groups_claim: groups}, `+
		`{type: http, url: %[4]q, ca: %[2]q, authorization_file: %[3]q, `+
		`body: {user: "${username}", word: "${password}", from: "${peerhost}"}}]`,
		p.keys.url(), ca, secret, p.login.url())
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
	t.Parallel()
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

	harness.MustCommand(t, c.Nodes[1], "acl", "add", "-y", "--default", "deny", `{allow: all, groups: [plant], topics: ["plant/#"]}`)
	harness.MustCommand(t, c.Nodes[1], "acl", "add", "-y", `{deny: publish, users: [ann], topics: ["ann/#"]}`)
	publishes(ann, "plant/2", mqtt.Success)
	publishes(ann, "ann/2", mqtt.NotAuthorized)
	ann.Abort() // the rule has taken the will, too

	retired := p.token(t, "old", time.Hour)
	p.rotate(t)
	bearer(2, "bob", time.Hour, "plant/state").Abort()
	eve.Wait(t, 3)
	_, err := device.TryConnect(t, c.Nodes[2], "old", func(o *mqttc.Options) { o.Password = retired })
	if err == nil {
		t.Error("a token of a retired key is let in")
	}
	var told *mqttc.DisconnectError
	if err := bearer(2, "cat", 3*time.Second, "cat/state").WaitGone(t, 2*time.Minute); !errors.As(err, &told) || told.Code != mqtt.MaximumConnectTime {
		t.Errorf("a token expires: %v", err)
	}
	if got, want := eve.Wait(t, 4), []string{"ann/1", "plant/2", "bob is gone", "cat is gone"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	p.keys.kill()
	p.login.kill()
	if _, err := device.TryConnect(t, c.Nodes[0], "eve2", password("secret of eve")); err == nil || errors.As(err, &refused) {
		t.Errorf("an outage must neither let a client in nor refuse it: %v", err)
	}
	c.Nodes[2].Stop(t)
	if err := c.Nodes[2].Launch("--set", "auth.allow_anonymous=true"); err != nil {
		t.Fatal(err)
	}
	c.Nodes[2].WaitReady(t)
	admitted(t, c.Nodes[2], "dan", func(o *mqttc.Options) {
		o.EditConnect = func(cn *mqtt.Connect) { cn.AuthMethod, cn.AuthData = "JWT", p.token(t, "dan", time.Hour) }
	})
	p.login.start(t)
	admitted(t, c.Nodes[0], "eve2", password("secret of eve"))
	lastNodeIsNamed(t, c)
	harness.Healthy(t, c)
}

// lastNodeIsNamed expects a healthy cluster with the hint that its last node has another auth section.
func lastNodeIsNamed(t *testing.T, c *harness.Cluster) {
	want := fmt.Sprintf("hint: the auth section differs between the nodes (%s, %s) and (%s)",
		c.Nodes[0].ID, c.Nodes[1].ID, c.Nodes[2].ID)
	out, code := harness.Command(t, c.Nodes[0], "cluster", "health", "--wait", "60s")
	if code != 0 || !strings.Contains(out, want) {
		t.Errorf("cluster health: exit %d: %s", code, out)
	}
}
