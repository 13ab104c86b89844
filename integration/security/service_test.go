package security

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// serviceEnv makes the test binary another process of a test, and names which one.
const serviceEnv = "SECURITY_TEST_SERVICE"

// service is a process that serves HTTPS on loopback, with the files of a directory.
type service struct {
	name, dir, addr string
	cmd             *exec.Cmd
}

func startService(t *testing.T, name, dir string) *service {
	port, err := harness.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	s := &service{name: name, dir: dir, addr: fmt.Sprint("127.0.0.1:", port)}
	s.start(t)
	t.Cleanup(s.kill)
	return s
}

func (s *service) url() string { return "https://" + s.addr + "/" + s.name }

// start returns when the process listens.
func (s *service) start(t *testing.T) {
	must := func(err error) {
		if err != nil {
			t.Fatalf("start the service %s: %v", s.name, err)
		}
	}
	self, err := os.Executable()
	must(err)
	cmd := exec.Command(self, s.addr)
	cmd.Dir, cmd.Env, cmd.Stderr = s.dir, append(os.Environ(), serviceEnv+"="+s.name), os.Stderr
	_, err = cmd.StdinPipe()
	must(err)
	out, err := cmd.StdoutPipe()
	must(err)
	must(cmd.Start())
	s.cmd = cmd
	_, err = out.Read(make([]byte, 1))
	must(err)
}

// kill sends SIGKILL. The process may be gone already.
func (s *service) kill() {
	_ = s.cmd.Process.Kill()
	_ = s.cmd.Wait()
}

// runService is the main function of such a process. It ends with its input, so it cannot outlive the test.
func runService(name, addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		_ = l.Close()
	}()
	fmt.Println("listening")
	handlers := map[string]http.HandlerFunc{"keys": serveKeys, "login": serveLogin}
	return http.ServeTLS(l, handlers[name], "cert.pem", "key.pem")
}

func serveKeys(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, "keys.json") }

func serveLogin(w http.ResponseWriter, r *http.Request) {
	var q struct{ User, Word, From string }
	_ = json.NewDecoder(r.Body).Decode(&q)
	asked := r.Method == http.MethodPost && r.Header.Get("Authorization") == "Bearer b"
	if !asked || q.Word != passwordOf(q.User) || q.From != "127.0.0.1" {
		fmt.Fprint(w, `{"result":"deny"}`)
		return
	}
	fmt.Fprint(w, `{"result":"allow","acl":{"sub":["#"]}}`)
}
