package dashboard

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

const ssoConfig = `
settings: {shards: 1}
admin:
  auth: [oidc, api_key]
  bootstrap_key_file: %[2]q
  oidc:
    issuer: %[1]s
    audience: flotilla-admin
    client_id: flotilla
    groups_claim: groups
    roles:
      - {group: sre, role: admin}
      - {group: acme-support, role: viewer, tenant: acme}
auth:
  chain:
    - {type: jwt, jwks_url: "%[1]s/jwks", issuer: "%[1]s", audience: mqtt}
`

// TestSingleSignOn signs in to three nodes with a real provider: by a token, in the dashboard, and with the
// command line. Each step needs what the steps before it have left.
func TestSingleSignOn(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s, p := newSSOScene(t)
	n := s.cluster.Nodes[0]
	admin, ofDevice := p.token(t, "flotilla-admin", false), p.token(t, "mqtt", false)
	refused := map[string]string{
		"an expired token": p.token(t, "flotilla-admin", true), "a device's token": ofDevice,
		"a token for another audience": p.token(t, "billing", false),
	}
	checkTokens := func() {
		t.Helper()
		if status, body := bearer(t, n, admin, "whoami"); !strings.Contains(body, `"oidc:pipeline"`) {
			t.Fatalf("a valid token: status %d: %s", status, body)
		}
		for what, token := range refused {
			if status, body := bearer(t, n, token, "whoami"); status != http.StatusUnauthorized {
				t.Errorf("%s: status %d, want 401: %s", what, status, body)
			}
		}
	}
	checkTokens()
	harness.Wait(t, harness.Patience, "MQTT to accept the device's token", func(context.Context) error {
		_, err := device.TryConnect(t, n, "pump", func(o *mqttc.Options) { o.Username, o.Password = "token", []byte(ofDevice) })
		return err
	})

	s.play(t, "sso.js") // its last job kills n

	p.stop()
	n.WaitExit(t, harness.Patience)
	n.Start(t)
	checkTokens()
	s.play(t, "sso-outage.js")

	checkNoLeak(t, s.cluster, admin, p.secrets(t))
}

// newSSOScene starts the nodes, nginx in front of the second, and the provider. Its key is a bootstrap key.
func newSSOScene(t *testing.T) (*scene, *provider) {
	t.Helper()
	generated, err := exec.CommandContext(t.Context(), harness.Binary(t), "apikey", "generate").Output()
	if err != nil {
		t.Fatal(err)
	}
	key, p := strings.TrimSpace(string(generated)), newProvider(t)
	config := writeFile(t, "flotilla.yaml", fmt.Sprintf(ssoConfig, p.Issuer, writeFile(t, "bootstrap.key", key)))
	s := emptyScene(t, harness.Options{Nodes: 3, AdminKey: key, Flags: []string{"--config", config, "--log-level", "debug"}})
	proxy := startNginx(t, s.cluster.Nodes[1])
	s.Key, s.Home = key, t.TempDir()
	s.Others = map[string]string{"provider": p.Issuer, "proxy": proxy, "insecure": "http://dashboard.test"}
	waitStatus(t, proxy+"/api/v1/login", http.StatusServiceUnavailable)

	p.Redirects = []string{s.Nodes[0].URL + "/ui", proxy + "/ui"}
	p.start(t)
	for _, n := range s.cluster.Nodes {
		harness.WaitSlowly(t, harness.Patience, n.ID+" to reach the provider", func(ctx context.Context) error {
			return n.Do(ctx, http.MethodGet, "/api/v1/login", nil, nil)
		})
	}
	return s, p
}

// checkNoLeak searches the nodes' logs, the audit log and a debug bundle.
func checkNoLeak(t *testing.T, c *harness.Cluster, token string, secrets []string) {
	t.Helper()
	c.WaitHealthy(t, harness.HealTimeout)
	status, audit := bearer(t, c.Nodes[1], token, "audit?limit=1000")
	if !strings.Contains(audit, `"oidc:ada"`) {
		t.Errorf("the audit log does not name ada: status %d: %s", status, audit)
	}
	bundle := filepath.Join(t.TempDir(), "bundle.tar.gz")
	harness.MustCommand(t, c.Nodes[1], "debug", "bundle", "-o", bundle,
		"--token-file", writeFile(t, "token", token))
	texts := unpack(t, bundle)
	texts["the audit log"] = audit
	for _, n := range c.Nodes {
		log, err := os.ReadFile(n.LogPath)
		if err != nil {
			t.Fatal(err)
		}
		texts["the log of "+n.ID] = string(log)
	}
	t.Logf("searching %d texts for %d codes and tokens", len(texts), len(secrets))
	for name, text := range texts {
		for _, secret := range secrets {
			if strings.Contains(text, secret) {
				t.Errorf("%s contains %s", name, secret)
			}
		}
	}
}

// unpack returns the files of a debug bundle by name.
func unpack(t *testing.T, path string) map[string]string {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	unzipped, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for archive := tar.NewReader(unzipped); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		content, unread := io.ReadAll(archive)
		if err := errors.Join(err, unread); err != nil {
			t.Fatal(err)
		}
		files[header.Name] = string(content)
	}
}

// bearer reads a route of the API with a token.
func bearer(t *testing.T, n *harness.Node, token, route string) (status int, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.AdminURL()+"/api/v1/"+route, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(raw)
}

func writeFile(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
