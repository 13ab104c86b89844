package dashboard

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// TestBehindNginx opens the dashboard in a browser, through the real nginx with deploy/proxy/nginx.conf.
func TestBehindNginx(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	chromium, err := exec.LookPath("chromium")
	if err == nil {
		_, err = os.Stat("browser/node_modules/playwright-core")
	}
	if err != nil {
		harness.Need(t, fmt.Errorf("this needs chromium, and npm ci in integration/dashboard/browser: %w", err))
	}
	c := harness.Start(t, harness.Options{Flags: []string{"--set", "settings.shards=1"}})
	n := c.Nodes[0]
	root := startNginx(t, n)

	// The Host of these requests is an IP address, and server_name is localhost, as nginx ships it. Neither
	// may make them an administrator's.
	waitStatus(t, root+"/readyz", http.StatusOK)
	waitStatus(t, root+"/api/v1/status", http.StatusForbidden)

	key, code := harness.Command(t, n, "apikey", "add", "root", "--role", "admin")
	if code != 0 {
		t.Fatal(key)
	}
	d := device.Connect(t, n, "site//7/../pump")
	d.MustSubscribe(t, qos1("/plant//7/#"))
	retain(t, d, "/plant//7/temp", "21.5 degrees")
	s := &scene{Chromium: chromium, Key: strings.TrimSpace(key), Nodes: []sceneNode{{URL: root}, {URL: root}}}
	s.play(t, "proxy.js")
}

// startNginx puts deploy/proxy/nginx.conf in front of a node, and returns the URL that leads to the node.
func startNginx(t *testing.T, n *harness.Node) string {
	t.Helper()
	front, dir := freeAddr(t), t.TempDir()
	location := strings.ReplaceAll(example(t, "nginx.conf"), "127.0.0.1:8080", n.AdminAddr())
	config := "daemon off; master_process off; pid nginx.pid; events {}\nhttp { access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		config += kind + "_temp_path " + kind + ";\n"
	}
	config += "server { listen " + front + "; server_name localhost;\n" + location + "} }"
	startProxy(t, "nginx", config, "-p", dir, "-e", "stderr", "-c")
	return "http://" + front + "/flotilla"
}

// TestBehindHAProxy connects a client through the real HAProxy with deploy/proxy/haproxy.cfg.
func TestBehindHAProxy(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	front, back, monitor := freeAddr(t), freeAddr(t), freeAddr(t)
	listeners := fmt.Sprintf("listeners=[{name: proxied, addr: %q, proxy_protocol: v2, trusted_proxies: [127.0.0.1]}]", back)
	n := harness.Start(t, harness.Options{Flags: []string{"--set", "settings.shards=1", "--set", listeners}}).Nodes[0]
	_, adminPort, _ := strings.Cut(n.AdminAddr(), ":")
	// This node has no TLS. TestClusterLife checks nodes that have.
	config := strings.NewReplacer(":8883", front, "port 8080", "port "+adminPort, "default-server check-ssl", "#",
		"n1.example.net:8884", back, "n2.example.net:8884", back, "n3.example.net:8884", back).Replace(example(t, "haproxy.cfg"))
	// HAProxy assumes that a server is up until a check has failed, so the test waits for the result of one.
	config += "listen stats\n    mode http\n    bind " + monitor + "\n    stats uri /\n"
	startProxy(t, "haproxy", config, "-db", "-f")
	harness.Wait(t, harness.Patience, "a health check to pass", func(ctx context.Context) error {
		_, body, err := fetch(ctx, "http://"+monitor+"/;csv")
		if err == nil && !strings.Contains(body, ",L7OK,200,") {
			err = fmt.Errorf("HAProxy reports %s", body)
		}
		return err
	})
	// The listener closes a connection from this address unless it begins with a PROXY header.
	retain(t, device.Connect(t, n, "proxied", func(o *mqttc.Options) { o.URL = "mqtt://" + front }), "a", "b")
}

func freeAddr(t *testing.T) string {
	t.Helper()
	port, err := harness.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("127.0.0.1:%d", port)
}

func example(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../deploy/proxy/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// startProxy runs a program until the test ends. Its last argument is a file with the configuration.
func startProxy(t *testing.T, name, config string, args ...string) {
	t.Helper()
	program, err := exec.LookPath(name)
	if err != nil {
		program, err = exec.LookPath("/usr/sbin/" + name)
	}
	if err != nil {
		harness.Need(t, fmt.Errorf("this needs the Debian package %s: %w", name, err))
	}
	file := filepath.Join(t.TempDir(), name+".conf")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, append(args, file)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
}

func fetch(ctx context.Context, url string) (status int, body string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = resp.Body.Close() }()
	raw, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(raw), err
}

func waitStatus(t *testing.T, url string, want int) {
	t.Helper()
	harness.Wait(t, harness.Patience, url, func(ctx context.Context) error {
		status, body, err := fetch(ctx, url)
		if err == nil && status != want {
			err = harness.Never(fmt.Errorf("status %d, want %d: %s", status, want, body))
		}
		return err
	})
}
