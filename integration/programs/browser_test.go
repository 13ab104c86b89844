package programs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// look is what a visitor sees of the page.
type look struct {
	State    string
	Form     bool
	Messages []string
}

// login is what a visitor types.
type login struct {
	Name     string `json:"name"`
	Password string `json:"password"`
}

// site serves the page of docs/browsers.md, and speaks with its visitor (browser/visitor.js).
type site struct {
	mu   sync.Mutex
	seen look   // guarded by mu
	next login  // guarded by mu
	page string // with the address of the broker
	js   string // file of MQTT.js
}

// newSite serves on an address, with the page's broker replaced by a node.
func newSite(t *testing.T, lis net.Listener, n *harness.Node) *site {
	t.Helper()
	text, err := os.ReadFile("../../docs/browsers.md")
	if err != nil {
		t.Fatal(err)
	}
	_, page, _ := strings.Cut(string(text), "```html\n")
	page, _, ok := strings.Cut(page, "```\n")
	const theirs = "ws://192.0.2.11:1883/mqtt"
	if !ok || strings.Count(page, theirs) != 1 {
		t.Fatalf("docs/browsers.md has no page that connects to %s", theirs)
	}
	s := &site{js: "../clients/mqttjs/node_modules/mqtt/dist/mqtt.min.js"}
	if _, err := os.Stat(s.js); err != nil {
		t.Fatalf("MQTT.js is not installed: run npm ci in integration/clients/mqttjs (%v)", err)
	}
	s.page = strings.Replace(page, theirs, "ws://"+n.MQTTAddr()+"/mqtt", 1) + `<script src="visitor.js"></script>`
	srv := &http.Server{Handler: s.routes()}
	done := make(chan error, 1)
	go func() { done <- srv.Serve(lis) }()
	t.Cleanup(func() {
		_ = srv.Close()
		if err := <-done; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
	return s
}

func (s *site) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_, _ = w.Write([]byte(s.page))
	})
	mux.HandleFunc("GET /mqtt.min.js", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, s.js) })
	mux.HandleFunc("GET /visitor.js", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, "browser/visitor.js") })
	mux.HandleFunc("POST /seen", func(w http.ResponseWriter, r *http.Request) {
		var seen look
		if err := json.NewDecoder(r.Body).Decode(&seen); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		_ = json.NewEncoder(w).Encode(s.next)
		s.seen, s.next = seen, login{}
	})
	return mux
}

// enter lets the visitor type a name and a password.
func (s *site) enter(name, password string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next = login{name, password}
	s.seen = look{}
}

// wait waits until the visitor sees something.
func (s *site) wait(t *testing.T, what string, want func(look) bool) {
	t.Helper()
	harness.Wait(t, harness.Patience, "the page to show "+what, func(context.Context) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !want(s.seen) {
			return fmt.Errorf("it shows %+v", s.seen)
		}
		return nil
	})
}

func (l look) connected() bool { return l.State == "connected" && !l.Form }

// openPage opens an address in a Chromium without a window, which reaches nothing beyond this machine.
func openPage(t *testing.T, url string) {
	t.Helper()
	bin := ""
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if found, err := exec.LookPath(name); err == nil {
			bin = found
			break
		}
	}
	if bin == "" {
		t.Fatal("Chromium is not installed")
	}
	args := []string{
		"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--host-resolver-rules=MAP * ~NOTFOUND , EXCLUDE 127.0.0.1 , EXCLUDE localhost",
		"--user-data-dir=" + t.TempDir(),
	}
	if os.Getuid() == 0 {
		args = append(args, "--no-sandbox") // Chromium starts for root in no other way
	}
	run(t, exec.Command(bin, append(args, url)...))
}

// usersFile lets one user in.
func usersFile(t *testing.T, name, password string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), "user", "hash", name)
	cmd.Stdin = strings.NewReader(password + "\n")
	line, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "users.conf")
	if err := os.WriteFile(file, line, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// TestBrowser: the page of docs/browsers.md, from an origin that websocket.origins names, logs in, hears and
// publishes, and is connected again when its node is back. The same page from another origin is refused, and
// the node's log says why.
func TestBrowser(t *testing.T) {
	wanted(t)
	var at [2]net.Listener
	for i := range at {
		lis, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		at[i] = lis
	}
	origin, other := "http://"+at[0].Addr().String(), "http://"+at[1].Addr().String()
	c := harness.New(t, harness.Options{Nodes: 3, Flags: []string{
		"--set", "websocket.origins=" + origin, "--set", "auth.chain=[{type: file, path: " + usersFile(t, "maria", "open sesame") + "}]",
	}})
	n1, n2 := c.Nodes[0], c.Nodes[1]
	allowed, refused := newSite(t, at[0], n1), newSite(t, at[1], n1)
	c.StartAll(t)
	d := device.Connect(t, n2, "person", func(o *mqttc.Options) { o.Username, o.Password = "maria", []byte("open sesame") })
	d.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "plant/#", QoS: 1})

	openPage(t, origin)
	allowed.wait(t, "its form", func(l look) bool { return l.Form })
	allowed.enter("maria", "a wrong one")
	allowed.wait(t, "why it was refused", func(l look) bool { return l.Form && strings.Contains(l.State, "refused") })
	allowed.enter("maria", "open sesame")
	allowed.wait(t, "that it is connected", look.connected)
	harness.Wait(t, harness.Patience, "what the page publishes", func(context.Context) error {
		if !hears(d, "plant/page", "opened") {
			return errors.New("nothing has come")
		}
		return nil
	})
	for _, s := range stops() {
		s.stop(t, n1)
		allowed.wait(t, "that its node is gone", func(l look) bool { return l.State == "not connected, trying again" })
		n1.Start(t)
		allowed.wait(t, "that it is connected again", look.connected)
		text := "after it was " + s.name
		harness.Wait(t, harness.Patience, "the page to hear again", func(context.Context) error {
			d.MustPublish(t, "plant/line", text, 1) // it subscribes after it says so
			allowed.mu.Lock()
			defer allowed.mu.Unlock()
			if !slices.Contains(allowed.seen.Messages, "plant/line: "+text) {
				return fmt.Errorf("it has %q", allowed.seen.Messages)
			}
			return nil
		})
	}

	openPage(t, other)
	refused.wait(t, "its form", func(l look) bool { return l.Form })
	refused.enter("maria", "open sesame")
	refused.wait(t, "that it is not connected", func(l look) bool { return l.State == "not connected, trying again" })
	harness.Wait(t, harness.Patience, "the refusal in the log", func(context.Context) error {
		for _, e := range n1.Events("client.rejected") {
			if msg := e.String("msg"); strings.Contains(msg, other) && strings.Contains(msg, "websocket.origins") {
				return nil
			}
		}
		return fmt.Errorf("no line names %s", other)
	})
}
