package server

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

func TestListenersOverrideTheLoginOptions(t *testing.T) {
	for _, node := range []bool{false, true} {
		c := config.Default()
		c.Auth = config.Auth{AllowAnonymous: node, UsernameAsClientID: node, Chain: []config.Backend{{Type: config.BackendBuiltin}}}
		c.Listeners = []config.Listener{
			{Name: "unset"},
			{Name: "on", AllowAnonymous: "true", UsernameAsClientID: "true"},
			{Name: "off", AllowAnonymous: "false", UsernameAsClientID: "false"},
		}
		_, chain, err := OpenUsers(&c)
		cfg, cfgErr := clusterConfig(&c)
		if err = errors.Join(err, cfgErr); err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]bool{"mqtt": node, "unset": node, "on": true, "off": false} {
			_, err := chain.Authenticate(t.Context(), &session.Credentials{Listener: name})
			if byName := cfg.Session.UsernameAsClientID[name]; (err == nil) != want || byName != want {
				t.Errorf("listener %s of a node with %v: anonymous login: %v; user name as ID: %v", name, node, err, byName)
			}
		}
	}
}

func TestOptionsAndReloadReachARunningNode_I32(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.conf")
	write := func(names ...string) {
		text := ""
		for _, name := range names {
			line, err := auth.Line(name, []byte("secret"), 4096)
			if text += line + "\n"; errors.Join(err, os.WriteFile(path, []byte(text), 0o600)) != nil {
				t.Fatal("cannot write the users file")
			}
		}
	}
	write("ann", "bob")
	c, cfg := config.Default(), clustertest.Config(t, t.TempDir())
	c.Auth.Chain, c.Auth.UsernameAsClientID = []config.Backend{{Type: config.BackendFile, Path: path}}, true
	c.Limits.RefuseControlCharacters, cfg.WebSocketExtraPaths = true, []string{"/ws"}
	sessionConfig(&c, &cfg)
	users, err := admitUsers(&c, &cfg.Session)
	if err != nil {
		t.Fatal(err)
	}
	p := &process{lg: zap.NewNop(), users: users, reloaded: newReloadMetric(prometheus.NewRegistry())}
	cfg.Settings.Shards, cfg.Logger = 1, p.lg
	p.node = clustertest.Start(t, cfg)
	t.Cleanup(func() { clustertest.Stop(t, p.node) })
	clustertest.WaitReady(t, p.node)
	clients := map[string]*mqttc.Client{}
	for path, user := range map[string]string{"/mqtt": "ann", "/ws": "bob", "/other": "ann"} {
		client, err := mqttc.Dial(t.Context(), mqttc.Options{
			URL: "ws://" + p.node.Addrs().MQTT + path, ClientID: "firmware", SessionExpiry: 3600, Username: user, Password: []byte("secret"),
		})
		if (err != nil) != (path == "/other") {
			t.Fatalf("WebSocket at %s: %v", path, err)
		} else if err == nil {
			clients[user] = client
			t.Cleanup(client.Abort)
		}
	}
	_, err = p.node.BeginPublish(t.Context(), &view.Message{Topic: "a\r", QoS: 1})()
	if r, ok := errors.AsType[*view.Refusal](err); !ok || r.Code != view.CodeInvalid {
		t.Errorf("an HTTP publish with a control character: %v", err)
	}

	p.reload(t.Context()) // an account must outlast a reload
	write("ann")
	p.reload(t.Context())
	testkit.Eventually(t, time.Minute, "bob to lose his connection, but not his session", func() error {
		s, _, err := p.node.Session(t.Context(), "bob", false)
		return testkit.True(err == nil && s.Durable && !s.Connected)
	})
	clustertest.Publish(t, clients["ann"], "still", "here", 1)
}
