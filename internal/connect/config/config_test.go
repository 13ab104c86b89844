package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func keysOf(t reflect.Type, prefix string) (keys []string) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	for f := range t.Fields() {
		switch tag := f.Tag.Get("yaml"); tag {
		case "", "-":
		case ",inline":
			keys = append(keys, keysOf(f.Type, prefix)...)
		default:
			keys = append(append(keys, prefix+tag), keysOf(f.Type, prefix+tag+".")...)
		}
	}
	return keys
}

// TestKeysAreKept: a file that was written for an earlier version must load. So testdata/keys.txt only grows.
func TestKeysAreKept(t *testing.T) {
	listed, err := os.ReadFile("testdata/keys.txt")
	if err != nil {
		t.Fatal(err)
	}
	kept := strings.Fields(string(listed))
	now := append(keysOf(reflect.TypeFor[Main](), "main:"),
		keysOf(reflect.TypeFor[Connector](), "connector:")...)
	for _, key := range kept {
		if !slices.Contains(now, key) {
			t.Errorf("%s was released and is gone", key)
		}
	}
	for _, key := range now {
		if !slices.Contains(kept, key) {
			t.Errorf("add to testdata/keys.txt: %s", key)
		}
	}
}

func loaderOf(t *testing.T, connector string) *Loader {
	dir := t.TempDir()
	for name, text := range map[string]string{"connect.yaml": "", "c.yaml": connector, "secret": "word\r\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return &Loader{Path: dir + "/connect.yaml", Files: []string{dir + "/c.yaml"}}
}

func TestWrongFiles(t *testing.T) {
	const base, to = "from: a\nto: none\n", "from: a\nto: "
	const oldBridge = "{name: up, from: {mqtt: {url: site, version: 3.1.1, topics: [s/#]}}, to: cluster}\n" +
		"---\nname: down\nfrom: site/%s/#\nto: {mqtt: {url: 'site:1883', topic: '=trimPrefix(topic, \"site/\")'}}"
	for _, c := range [][2]string{
		{"---\n# nothing\n---\n" + base + "keep: 1d12h\nbatch: {bytes: 1MiB}\n---\n", ""},
		{"\ufefffrom: a\r\nto: none\r\n", ""},
		{fmt.Sprintf(oldBridge, "commands"), ""},
		{fmt.Sprintf(oldBridge, "+"), "3.1.1 cannot prevent"},
		{base + "wehre: x", "c.yaml: line 3: unknown key wehre"},
		{base + "where: !payload.ok", "quotes"},
		{base + "where: ! payload.ok", "quotes"},
		{base + "where: topic", "expected bool"},
		{base + "keep: forever", ""},
		{base + "keep: 7", "not a time"},
		{base + "keep: 0", "keep: give whole seconds"},
		{base + "sessions: many", "line 3: the key takes another kind of value: sessions"},
		{to + "{file: {path: x, dir: [x]}}", "line 2: the key takes another kind of value: dir"},
		{base + "batch: {bytes: 1MiB, messages: a very large number}", "another kind of value: messages"},
		{to + "{mqtt: {url: h, client_id: g}}\nsessions: 2", "client_id needs sessions: 1"},
		{"from: {mqtt: {url: h, topics: [a], client_id: g}}\nto: {mqtt: {url: h, client_id: g}}", "is g too"},
		{"from: {mqtt: {url: h, topics: [a], client_id: g}}\nto: {mqtt: {url: i, client_id: g}}", ""},
		{to + "{postgres: {url: h, table: t, row: {a: 1}, conflict: [b]}}", "not a column in row"},
		{to + "{http: {url: 'http://h', accept_status: [503]}}", "not 300 to 499"},
		{to + "{kafka: {brokers: ['h:1'], topic: t, compression: zip}}", "compression"},
		{base + "sessions: 0", "1 to 64"},
		{base + "sessions: 2\nretained: true", "retained needs sessions: 1"},
		{base + "leave: [a]", "still in from"},
		{base + "name: a/b", "name:"},
		{base + "---\n" + base, "already named c"},
		{"from: a", "to: give one"},
		{"to: none", "from: give topic filters"},
		{"from: a/#/b\nto: none", `"a/#/b"`},
		{"from: $dead/#\nto: none", "own dead letters"},
		{"from: {mqtt: {url: b, topic: a}}\nto: none", "unknown key topic"},
		{"from: {mqtt: {url: b, topics: [a]}}\nto: {cluster: {topic: =client}}", "does not identify the publisher"},
		{to + "{none: {}, file: {dir: x}}", "to: give one"},
		{to + "{file: {dri: x}}", "unknown key dri"},
		{to + "{file: {dir: x, body: &a [*a]}}", "contains itself"},
		{to + "{file: {dir: x, body: {a: =levels[1]}}}", "quotes"},
		{to + "{file: {dir: x, body: {a: =max(payload.a, 1)}}}", "line 2"},
		{to + "{http: {url: =payload.url}}", "cannot choose a host"},
		{to + "{http: {url: 'http://h', bearer_file: absent}}", "bearer_file"},
		{to + "{http: {url: 'http://h', batched: true, path: =topic}}", "cannot be expressions"},
		{to + "{mqtt: {url: 'mqtt://h', tls: {}}}", "needs mqtts"},
		{to + "{http: {url: 'http://h', oauth2: {token_url: 'https://u:p@h'}}}", "without a user"},
		{to + "{http: {url: 'http://h', oauth2: {token_url: 'https://h'}}}", "needs client_id"},
		{to + "{http: {url: 'http://h', oauth2: {params: {client_secret: x}}}}", "sets client_secret itself"},
		{to + "{http: {url: 'http://h', oauth2: {}, headers: {AUTHORIZATION: x}}}", "oauth2 cannot be combined with"},
		{to + "{kafka: {brokers: ['h:1'], topic: t, oauth2: {}}}", "need sasl: oauthbearer"},
		{to + "{kafka: {brokers: ['h:1'], topic: t, sasl: oauthbearer}}", "needs oauth2"},
		{to + "{kafka: {sasl: oauthbearer, sasl_extensions: {auth: x}}}", "other than auth"},
		{to + "{mysql: {url: 'mysql://[::1]/d', username: u, table: t, row: {a: 1}}}", ""},
		{to + "{mysql: {url: 'mysql://u:p@h/d', username: u, table: t, row: {a: 1}}}", "use username"},
		{to + "{mysql: {url: 'mysql://h/d?tls=true', username: u, table: t, row: {a: 1}}}", "and tls"},
		{to + "{mqtt: {url: 'wss://h', alpn: mqtt}}", "alpn needs mqtts"},
		{to + "{postgres: {url: h, table: t, row: {a: 1}, upsert: {version: [a]}}}", "upsert needs conflict"},
		{to + "{postgres: {url: h, table: t, row: {a: 1}, conflict: [a], upsert: {}}}", "version is missing"},
		{to + "{postgres: {url: h, table: t, row: {a: 1}, conflict: [a], upsert: {version: [a]}}}", "in conflict"},
		{to + "{postgres: {url: h, table: t, row: {a: 1, b: 1}, conflict: [a], upsert: {version: [b]}}}",
			"is a constant"},
		{to + "{mqtt: {url: 'mqtts://h', tls: {ca: secret}}}", "tls.ca"},
		{to + "{kafka: {brokers: [h], topic: t}}", "HOST:PORT"},
		{to + "{amqp: {url: 'amqp://h, amqp://i/v', username: u, password_file: secret, exchange: e}}", ""},
		{to + "{amqp: {url: 'amqp://u:p@h'}}", "use username"},
		{to + "{amqp: {url: 'amqp://h', tls: {}}}", "needs amqps"},
		{to + "{amqp: {url: 'amqp://h', routing_key: ''}}", "give exchange"},
		{to + "{amqp: {url: 'amqp://h', exchange: =topic}}", "cannot be an expression"},
		{"from: {amqp: {url: 'amqp://h', queue: 'a#'}}\nto: none", "without + and #"},
		{"from: {amqp: {url: 'amqp://h', queue: a}}\nto: none\nwhere: qos > 0", "AMQP has no QoS"},
		{to + "{mongodb: {url: 'mongodb://h', database: d, collection: c, document: {_id: 1}}}", "sets _id"},
		{to + "{mongodb: {url: 'mongodb://h', database: local}}", "does not replicate"},
		{to + "{clickhouse: {url: 'http://h?wait_for_async_insert=0'}}", "cannot have parameters"},
		{to + "{cluster: {delay: 1500ms}}", "whole seconds"},
	} {
		_, err := loaderOf(t, c[0]).Load()
		if (err == nil) != (c[1] == "") || !strings.Contains(fmt.Sprint(err), c[1]) {
			t.Errorf("%s\ngives %v, want %q", c[0], err, c[1])
		}
	}
}

func TestChangedSecret(t *testing.T) {
	l := loaderOf(t, "from: a\nto: {http: {url: 'http://h', bearer_file: secret}}")
	before, err := l.Load()
	if err != nil || l.Changes() != "" ||
		before.Connectors[0].To.HTTP.Secrets["Authorization"] != "Bearer word" {
		t.Fatalf("error %v, changes %q", err, l.Changes())
	}
	err = os.WriteFile(filepath.Dir(l.Path)+"/secret", []byte("new"), 0o600)
	if err != nil || l.Changes() == "" {
		t.Fatalf("no change is seen: %v", err)
	}
	if after, err := l.Load(); err != nil || after.Connectors[0].Digest == before.Connectors[0].Digest {
		t.Errorf("the digest has stayed: %v", err)
	}
}

func TestClonedSitesNameTheirBrokersApart(t *testing.T) {
	const bridge = "{name: %s-up, from: {mqtt: {url: localhost, topics: [a]}}, to: {mqtt: {url: hub}}}\n" +
		"---\n{name: %[1]s-down, from: {mqtt: {url: hub, topics: [a]}}, to: {mqtt: {url: localhost}}}"
	nameAt := func(site string) string {
		m, err := loaderOf(t, fmt.Sprintf(bridge, site)).Load()
		if err != nil {
			t.Fatal(err)
		}
		up, down := m.Connectors[0].From.MQTT.Name, m.Connectors[1].To.MQTT.Name
		if up != down {
			t.Errorf("one broker is both %s and %s", up, down)
		}
		return up
	}
	if first, again, other := nameAt("a"), nameAt("a"), nameAt("b"); first != again || first == other {
		t.Errorf("a site has %s and then %s, and its clone has %s", first, again, other)
	}
}
