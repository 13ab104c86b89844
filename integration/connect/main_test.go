package connect

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

// binDir holds the programs that the tests build, and an empty PostgreSQL database.
var binDir string

func TestMain(m *testing.M) {
	var err error
	if binDir, err = os.MkdirTemp("", "flotilla-connect-"); err != nil {
		panic(err)
	}
	// The parallel tests mostly wait. A flag on the command line still wins.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	code := harness.Run(m)
	_ = os.RemoveAll(binDir)
	os.Exit(code)
}

var building sync.Mutex

// program builds flotilla-connect once for each set of tags, unless the environment names a prebuilt one.
func program(t *testing.T, tags string) string {
	t.Helper()
	prebuilt := map[string]string{"": "FLOTILLA_CONNECT_BIN", "planted": "FLOTILLA_CONNECT_PLANTED_BIN"}
	if path := os.Getenv(prebuilt[tags]); path != "" {
		return path
	}
	building.Lock()
	defer building.Unlock()
	path := filepath.Join(binDir, tags, "flotilla-connect")
	if _, err := os.Stat(path); err != nil {
		_, err = os.ReadDir("../../cmd/flotilla-connect") // a change there must end a cached result
		must(t, err)
		harness.GoCommand(t, "build", "-ldflags=-w", "-tags", tags, "-o", path, "./cmd/flotilla-connect")
	}
	return path
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, path, text string) string {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

func freeAddr(t *testing.T) (addr, port string) {
	t.Helper()
	n, err := harness.FreePort()
	must(t, err)
	return fmt.Sprint("127.0.0.1:", n), fmt.Sprint(n)
}

// eventually waits until a value prints as want. It polls slowly, because get may start a process or log in to a
// database.
func eventually(t *testing.T, want string, get func() any) {
	t.Helper()
	must(t, testkit.Poll(t.Context(), harness.Patience, 100*time.Millisecond, want, func(context.Context) error {
		if got := fmt.Sprint(get()); got != want {
			return fmt.Errorf("got %.2000s", got)
		}
		return nil
	}))
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%.3000s", part, text)
		}
	}
}

// process is a program that can be killed and started again.
type process struct {
	argv, env []string
	user      *syscall.Credential
	ready     func(context.Context) error
	// quit lets it free what a kill would leave behind.
	quit os.Signal
	// ownSession makes Linux schedule it as a group of its own. Otherwise Erlang starves beside busy processes.
	ownSession bool

	log  harness.Output
	cmd  *exec.Cmd
	done chan struct{}
}

func (p *process) run(t *testing.T) *process {
	t.Helper()
	t.Cleanup(func() {
		p.end(cmp.Or(p.quit, os.Kill))
		log := p.log.String()
		if strings.Contains(log, "DATA RACE") || strings.Contains(log, "\npanic: ") {
			t.Errorf("%s has a fault of its own:\n%s", p.argv[0], log)
		} else if t.Failed() {
			t.Logf("%s:\n%s", p.argv, log[max(0, len(log)-1500):])
		}
	})
	must(t, p.start(t.Context()))
	return p
}

// start tries again if the process ends: a server may find the remains of the one that was killed.
func (p *process) start(ctx context.Context) error {
	return harness.Until(ctx, 3*harness.Patience, "the start of "+p.argv[0], func(ctx context.Context) error {
		if !p.running() {
			cmd, done := exec.Command(p.argv[0], p.argv[1:]...), make(chan struct{})
			cmd.Env, cmd.Stdout, cmd.Stderr, cmd.Dir = p.env, &p.log, &p.log, "/"
			cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Credential: p.user, Setsid: p.ownSession}
			if err := cmd.Start(); err != nil {
				return harness.Never(err)
			}
			p.cmd, p.done = cmd, done
			go func() {
				_ = cmd.Wait()
				close(done)
			}()
		}
		return p.ready(ctx)
	})
}

func (p *process) running() bool {
	select {
	case <-p.done:
		return false
	default:
		return p.cmd != nil
	}
}

func (p *process) signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

func (p *process) end(s os.Signal) {
	if p.running() {
		_ = p.signal(s) // it may just have ended
		<-p.done
	}
}

// crash is kill -9, and a new start a second later.
func (p *process) crash(ctx context.Context) error {
	if !p.running() {
		return fmt.Errorf("%s has ended by itself", p.argv[0])
	}
	p.end(os.Kill)
	harness.Pause(ctx, time.Second)
	return p.start(ctx)
}

func fetch(ctx context.Context, method, address string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, address, nil)
	if err != nil {
		return nil, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode/100 != 2 {
		err = fmt.Errorf("%s: %s", res.Status, body)
	}
	return body, err
}
