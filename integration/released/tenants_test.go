package released

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Formats 2 and 3 have added users, rules, tenants, bans and the terms of shares.

// loginFlags let the users of the cluster in, beside anonymous clients.
func loginFlags(more ...string) []string {
	return append(more, "--set", "auth.chain=[{type: builtin}]", "--set", "auth.allow_anonymous=true", "--set", "admin.metrics_auth=false")
}

func asAnn(_ *device, o *mqttc.Options) { o.Username, o.Password = "acme:ann", []byte("secret") }

// tenantKeys are so many that the id of one comes before that of the operators' key.
const tenantKeys = 12

func joinKept(t *testing.T, d *device) {
	_, err := d.SubscribePacket(t.Context(), &mqtt.Subscribe{
		Filters:   []mqtt.SubscribeFilter{{Filter: "$share/kept/own/job", QoS: 1}},
		UserProps: []mqtt.UserProperty{{Key: "flotilla-keep", Value: "86400"}, {Key: "flotilla-identify", Value: "true"}},
	})
	if err != nil {
		t.Fatal(err)
	}
}

func fillTenants(t *testing.T, o *operator) {
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	o.run(t, "tenant", "add", "acme")
	o.run(t, "tenant", "rm", "acme", "-y")
	o.run(t, "tenant", "add", "acme", "quota.sessions=77", "hosts=acme.example")
	o.run(t, "user", "add", "ann", "--group", "ops", "--password-file", password, "--tenant", "acme")
	o.run(t, "acl", "add", `{allow: all, groups: [ops], topics: ["own/#"]}`, "--tenant", "acme")
	o.run(t, "ban", "add", "client:thief", "--tenant", "acme")
	for i := range tenantKeys {
		o.run(t, "apikey", "add", fmt.Sprint("k", i), "--role", "admin", "--tenant", "acme")
	}
	d := connect(t, o.c.Nodes[0], "author-of-acme", asAnn)
	joinKept(t, d)
	if _, err := d.Unsubscribe(t.Context(), "$share/kept/own/job"); err != nil {
		t.Fatal(err)
	}
	d.publish(t, message("own/job", "kept", 1))
}

func verifyTenants(t *testing.T, o *operator, dir string) {
	if filepath.Base(dir) == "v1" {
		return
	}
	shown := o.run(t, "tenant", "show", "acme") + o.run(t, "ban", "ls", "--tenant", "acme") +
		o.run(t, "apikey", "ls", "--tenant", "acme")
	for text, want := range map[string]int{
		"quota.sessions=77": 1, "acme.example": 1, "client:thief": 1, "tenant:acme": tenantKeys,
	} {
		if strings.Count(shown, text) != want {
			t.Errorf("want %d times %s in:\n%s", want, text, shown)
		}
	}
	d := connect(t, o.c.Nodes[1], "worker", asAnn)
	joinKept(t, d)
	if m := d.wait(t, 1)[0]; string(m.Payload) != "kept" || !bytes.Contains(m.Props, []byte("author-of-acme")) {
		t.Errorf("the kept queue has %q with %q", m.Payload, m.Props)
	}
}
