package failover

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/integration/traffic"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/probe"
)

// sitePatience covers a whole fleet's TLS handshakes, or a copy of all stored data, on a slow machine.
const sitePatience = 5 * time.Minute

// twoSites has two store nodes in each of the sites a and b, and optionally a witness in c. Every port requires TLS
// and authentication.
type twoSites struct {
	*harness.Cluster
	t       *testing.T
	bin     string
	secrets string // the directory of certificates, keys and passwords
	witness bool
	sites   []*site
	stores  []*harness.Node
	mqtts   map[string]string // listen addresses by node ID
	login   traffic.Login
	shards  []probe.Shard
}

func startTwoSites(t *testing.T, witness bool) *twoSites {
	c := &twoSites{
		t: t, bin: harness.Binary(t), secrets: t.TempDir(), witness: witness,
		sites: newSites(t, "a", "b", "c"), mqtts: map[string]string{},
	}
	o := c.secureOptions()
	for i := range o.Nodes + 1 {
		id, s := fmt.Sprintf("n%d", i+1), c.sites[i/2]
		c.mustRun(nil, "cluster", "ca", "issue", id)
		dir := c.path("flotilla-ca/" + id)
		flags := []string{
			"--zone", s.name, "--mqtt-addr", "none", "--set", "cluster.tls.ca=" + dir + "/ca.pem",
			"--set", "cluster.tls.cert=" + dir + "/node.pem", "--set", "cluster.tls.key=" + dir + "/node.key",
		}
		if i < o.Nodes {
			c.mqtts[id] = fmt.Sprintf("%s:%d", s.IP, 16883+i)
			flags = append(flags, "--mqtts-addr", c.mqtts[id], "--join-token-file", c.path("join.token"),
				"--set", "tls.cert="+c.path("server.pem"), "--set", "tls.key="+c.path("server.key"),
				"--set", "settings.replicas=4")
		} else {
			flags = append(flags, "--role", "witness", "--join-token-file", c.path("witness.token"))
		}
		o.Hosts, o.NodeFlags = append(o.Hosts, s.Host), append(o.NodeFlags, flags)
	}
	c.Cluster = harness.Start(t, o)
	c.stores, c.sites[0].nodes, c.sites[1].nodes = c.Nodes, c.Nodes[:2], c.Nodes[2:]
	c.WaitHealthy(t, sitePatience)
	c.mustRun(c.Nodes[0], "apikey", "add", "root", "--role", "admin") // The keys that the test deletes are not the last.
	c.mustRun(c.Nodes[0], "settings", "set", "sites", "a,b")
	if witness {
		var created struct{ Token string }
		noError(t, json.Unmarshal([]byte(c.mustRun(c.Nodes[0], "cluster", "token", "create", "-o", "json")), &created))
		c.write("witness.token", created.Token)
		noError(t, c.AddWith(t, o).Launch())
	}
	c.awaitState(view.SitesProtected, c.stores)
	var status struct{ Groups []view.Group }
	noError(t, c.Nodes[0].Do(t.Context(), http.MethodGet, "/api/v1/status", nil, &status))
	if c.shards = probe.Shards(status.Groups); len(c.shards) == 0 {
		t.Fatal("the status lists no shard")
	}
	return c
}

// secureOptions creates the credentials that all nodes share.
func (c *twoSites) secureOptions() harness.Options {
	ca, server, roots := testkit.Issue(c.t, testkit.CA("sites"), nil), &x509.Certificate{}, x509.NewCertPool()
	for _, s := range c.sites {
		server.IPAddresses = append(server.IPAddresses, net.ParseIP(s.IP))
	}
	ca.Write(c.t, c.path("ca.pem"), "")
	testkit.Issue(c.t, server, ca).Write(c.t, c.path("server.pem"), c.path("server.key"))
	roots.AddCert(ca.Leaf)
	c.login = traffic.Login{TLS: &tls.Config{RootCAs: roots}, Username: "backend", Password: []byte("a test password")}
	c.write("password", string(c.login.Password))
	c.mustRun(nil, "cluster", "ca", "init")
	c.write("join.token", c.mustRun(nil, "cluster", "token", "generate"))
	key := c.mustRun(nil, "apikey", "generate")
	return harness.Options{
		Nodes: 4, Bin: os.Getenv("FLOTILLA_FLEET_NODE_BIN"), AdminTLS: c.login.TLS, AdminKey: key,
		Env: []string{
			"FLOTILLA_AUTH_CHAIN=[{type: builtin}]", "FLOTILLA_ADMIN_AUTH=api_key",
			"FLOTILLA_ADMIN_BOOTSTRAP_KEY_FILE=" + c.write("bootstrap.key", key),
			"FLOTILLA_ADMIN_TLS_CERT=" + c.path("server.pem"), "FLOTILLA_ADMIN_TLS_KEY=" + c.path("server.key"),
		},
	}
}

// addUsers gives each device its own user, so that no login is answered from another one's cached result.
func (c *twoSites) addUsers(devices int) {
	line := c.mustRun(nil, "user", "hash", c.login.Username, "--password-file", "password")
	_, hash, _ := strings.Cut(line, ":")
	lines := []string{line}
	for i := range devices {
		lines = append(lines, fmt.Sprintf("device%d:%s", i, hash))
	}
	c.mustRun(c.Nodes[0], "user", "import", c.write("users.conf", strings.Join(lines, "\n")))
}

func (c *twoSites) path(name string) string { return filepath.Join(c.secrets, name) }

func (c *twoSites) write(name, text string) (path string) {
	noError(c.t, os.WriteFile(c.path(name), []byte(text+"\n"), 0o600))
	return c.path(name)
}

// run runs a flotilla command in the directory of the secrets. An offline command needs no node.
func (c *twoSites) run(ctx context.Context, at *harness.Node, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, c.bin, args...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stderr, cmd.Env = c.secrets, &stderr, []string{}
	if at != nil {
		cmd.Env = []string{"FLOTILLA_ENDPOINT=" + at.AdminURL(), "FLOTILLA_CACERT=ca.pem", "FLOTILLA_TOKEN_FILE=bootstrap.key"}
	}
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("flotilla %s: %w\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

func (c *twoSites) mustRun(at *harness.Node, args ...string) string {
	c.t.Helper()
	out, err := c.run(c.t.Context(), at, args...)
	noError(c.t, err)
	return out
}

// options are those of a client with a persistent session.
func (c *twoSites) options(at *harness.Node, id string) mqttc.Options {
	return mqttc.Options{
		URL: "mqtts://" + c.mqtts[at.ID], TLS: c.login.TLS, Username: c.login.Username, Password: c.login.Password,
		ClientID: id, SessionExpiry: device.SessionExpiry, KeepAlive: time.Minute,
	}
}

// connect retries, because a busy node may refuse new connections.
func (c *twoSites) connect(o mqttc.Options) (client *mqttc.Client) {
	c.t.Helper()
	harness.WaitSlowly(c.t, sitePatience, "a connection to "+o.URL, func(ctx context.Context) (err error) {
		client, err = mqttc.Dial(ctx, o)
		return err
	})
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}

func (c *twoSites) awaitState(want string, nodes []*harness.Node) {
	c.t.Helper()
	for _, n := range nodes {
		harness.WaitSlowly(c.t, sitePatience, n.ID+" to report "+want, func(ctx context.Context) error {
			if !n.Running() {
				return harness.Never(fmt.Errorf("%s has exited", n.ID))
			}
			var status view.SiteStatus
			if err := n.Do(ctx, http.MethodGet, "/api/v1/sites", nil, &status); err != nil {
				return err
			}
			if status.State != want || want == view.SitesProtected && status.Automatic != c.witness {
				return fmt.Errorf("the status is %+v", status)
			}
			return nil
		})
	}
}
