package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// scenario is a node's configuration, and the attempts that show the effect of its keys.
type scenario struct {
	name, config string
	attempts     []attempt
}

// attempt is one client. Its keys, separated by spaces, are those whose effect it shows.
type attempt struct {
	keys string
	// listener is mqtt by default. The client uses TLS if it names the server certificate that it expects.
	listener, server, cert string
	editTLS                func(*tls.Config)
	proxyHeader            string
	id, user, password     string
	token                  func(*fixture) string
	topic, will            string
	// get is a path that is requested over HTTP in place of a CONNECT, with header.
	get    string
	header http.Header
	before func(*testNode)
	// want is TENANT/USER, refused, denied (the publish), or an HTTP status. eventually retries until then.
	want       string
	eventually bool
	// logs are texts of the line that explains a refusal.
	logs []string
}

// verdict is a configuration that config check refuses or warns of.
type verdict struct {
	keys, config string
	code         int
	says         string
}

// TestSecurityKeysTakeEffect starts nodes, and shows for each key whom it admits and whom it keeps out.
func TestSecurityKeysTakeEffect(t *testing.T) {
	f := newFixture(t)
	for _, s := range securityScenarios() {
		t.Run(s.name, func(t *testing.T) {
			n := f.start(t, s.config)
			loaded := orPanic(config.Load(config.Input{File: "node.yaml"}))
			if !loaded.Config.Admin.TLS.Set() {
				n.addTenants(t)
			}
			for i, a := range s.attempts {
				requireKeysSet(t, &loaded, a.keys)
				n.check(t, cmp.Or(a.id, fmt.Sprint("client-", i)), &a)
			}
		})
	}
}

func (n *testNode) addTenants(t *testing.T) {
	for _, tenant := range []string{"acme", "beta"} {
		n.do(t, "", "tenant", "add", tenant)
		n.do(t, "", "acl", "add", `{allow: all, topics: ["#"]}`, "--tenant", tenant)
	}
}

// requireKeysSet keeps a row from naming a key that its configuration does not set.
func requireKeysSet(t *testing.T, r *config.Result, keys string) {
	for _, key := range strings.Fields(keys) {
		set := false
		for path := range r.Sources {
			set = set || strings.Map(func(c rune) rune {
				if strings.ContainsRune("[0123456789]", c) {
					return -1
				}
				return c
			}, path) == key
		}
		if !set {
			t.Errorf("the configuration does not set %s", key)
		}
	}
}

func (n *testNode) check(t *testing.T, id string, a *attempt) {
	if a.before != nil {
		a.before(n)
	}
	if a.eventually {
		clustertest.WaitFor(t, time.Minute, a.keys, func() string {
			got, _ := n.try(t, id, a)
			return strings.TrimPrefix(got, a.want)
		})
	} else if got, err := n.try(t, id, a); got != a.want {
		t.Errorf("%s (%s): %s (%v), want %s", id, a.keys, got, err, a.want)
		return
	}
	if a.logs != nil {
		line := n.logged(t, append(a.logs, "client.rejected", `"client":"`+id+`"`)...)
		if strings.Contains(line, "cluster is unavailable") || a.password != "" && strings.Contains(line, a.password) {
			t.Errorf("%s: %s", id, line)
		}
	}
}

func (n *testNode) try(t *testing.T, id string, a *attempt) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	addr := n.addr(t, cmp.Or(a.listener, "mqtt"))
	o := mqttc.Options{URL: "mqtt://" + addr, ClientID: id, Clean: true, Username: a.user, Dial: dialAs(a.proxyHeader)}
	if a.server != "" {
		if o.URL, o.TLS = "mqtts://"+addr, n.clientTLS(a.server, a.cert); a.editTLS != nil {
			a.editTLS(o.TLS)
		}
	}
	if a.get != "" {
		return httpStatus(ctx, strings.Replace(o.URL, "mqtt", "http", 1)+a.get, a.header, o.TLS)
	}
	if a.will != "" {
		o.Will = &mqtt.Will{Topic: a.will}
	}
	if a.token != nil {
		o.Password = []byte(a.token(n.fixture))
	} else if a.password != "" {
		o.Password = []byte(a.password)
	}
	c, err := mqttc.Dial(ctx, o)
	if err != nil && strings.Contains(err.Error(), "auth.chain") {
		t.Errorf("%s is told the cause: %v", id, err)
	}
	if err != nil {
		return "refused", err
	}
	defer func() { _ = c.Close() }()
	if ack, err := c.Publish(ctx, &mqtt.Publish{Topic: []byte(cmp.Or(a.topic, "t")), QoS: 1}); err != nil || ack.Code.Failed() {
		return "denied", err
	}
	for _, tenant := range []string{"default", "acme", "beta"} {
		if out, code := n.command(t, "", "client", "show", id, "--tenant", tenant, "-o", "json"); code == exitOK {
			_, user, _ := strings.Cut(strings.ReplaceAll(out, " ", ""), `"username":"`)
			user, _, _ = strings.Cut(user, `"`)
			return tenant + "/" + user, nil
		}
	}
	return "nowhere", nil
}

func httpStatus(ctx context.Context, url string, header http.Header, conf *tls.Config) (string, error) {
	req := orPanic(http.NewRequestWithContext(ctx, http.MethodGet, url, nil))
	if header != nil {
		req.Header = header
	}
	resp, err := (&http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return "refused", err
	}
	return fmt.Sprint(resp.StatusCode), resp.Body.Close()
}

// TestSecurityKeysWithoutEffect: config check refuses a key that cannot take effect, or warns if it admits nobody.
func TestSecurityKeysWithoutEffect(t *testing.T) {
	f := newFixture(t)
	for _, v := range securityVerdicts() {
		var out bytes.Buffer
		code := run(t.Context(), []string{"flotilla", "config", "check", f.load(v.config)}, nil, &out, &out)
		if code != v.code || !strings.Contains(out.String(), v.says) || v.says == "" && strings.Contains(out.String(), "warning") {
			t.Errorf("%s\nexit code %d: %s\nwant %d: %s", v.config, code, &out, v.code, v.says)
		}
	}
}

// TestDumpKeepsSecurityKeys: a dump that is used as the configuration admits the same clients.
func TestDumpKeepsSecurityKeys(t *testing.T) {
	f := newFixture(t)
	for _, s := range securityScenarios() {
		first := orPanic(config.Load(config.Input{File: f.load(s.config)}))
		var dump strings.Builder
		if err := first.Dump(&dump); err != nil {
			t.Fatal(err)
		}
		again := orPanic(config.Load(config.Input{File: f.load(dump.String())}))
		if !reflect.DeepEqual(first.Config.Ports(), again.Config.Ports()) || first.Config.Auth.Hash() != again.Config.Auth.Hash() {
			t.Errorf("%s:\n%s", s.name, &dump)
		}
	}
}

// TestEveryKeyHasASecurityRow fails for a new configuration key until security_rows_test.go classifies it.
func TestEveryKeyHasASecurityRow(t *testing.T) {
	var rows []string
	for _, s := range securityScenarios() {
		for _, a := range s.attempts {
			rows = append(rows, strings.Fields(a.keys)...)
		}
	}
	for _, v := range securityVerdicts() {
		rows = append(rows, strings.Fields(v.keys)...)
	}
	for test, keys := range securityKeysTestedElsewhere() {
		file, name, _ := strings.Cut(test, " ")
		if text, err := os.ReadFile("../../" + file); err != nil || !bytes.Contains(text, []byte("func "+name+"(")) {
			t.Errorf("%s has no %s: %v", file, name, err)
		}
		rows = append(rows, strings.Fields(keys)...)
	}
	rows = append(rows, strings.Fields(keysThatAdmitNobody)...)
	keys := keysOf("", reflect.TypeFor[config.Config]())
	for _, key := range keys {
		if !slices.ContainsFunc(rows, func(row string) bool {
			return row == key || strings.HasSuffix(row, ".") && strings.HasPrefix(key, row)
		}) {
			t.Errorf("security_rows_test.go has no row for the key %s", key)
		}
	}
	for _, row := range rows {
		if !slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, row) }) {
			t.Errorf("there is no key %s", row)
		}
	}
}

// keysOf lists the keys of a section, also those in the items of its lists.
func keysOf(prefix string, section reflect.Type) (keys []string) {
	for i := range section.NumField() {
		field := section.Field(i)
		name, inner := field.Tag.Get("key"), field.Type
		if inner.Kind() == reflect.Slice {
			inner = inner.Elem()
		}
		var below []string
		switch {
		case name == "-" && field.Anonymous:
			keys = append(keys, keysOf(prefix, inner)...)
			continue
		case name == "" || name == "-":
			continue
		case inner.Kind() == reflect.Struct:
			below = keysOf(prefix+name+".", inner)
		}
		if keys = append(keys, below...); below == nil {
			keys = append(keys, prefix+name)
		}
	}
	return keys
}
