package security

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// loginRate is limits.connect_rate of the two nodes that are left. It lets 10,000 clients in within 30 s.
const loginRate = 180

// TestLoginsOfALostNode kills a node whose clients each have a user and an ordinary password. They all turn
// to the two other nodes at once, where none of them has logged in before.
// Each must find its session, and the other nodes must keep their connections.
func TestLoginsOfALostNode(t *testing.T) { loseNodeWithLogins(t) }

// BenchmarkLoginsOfALostNode reports how long those logins take, and by what factor they raise the p99 of the
// connected clients. The targets are 30 s and 2. `make logins` runs it.
func BenchmarkLoginsOfALostNode(b *testing.B) {
	for b.Loop() {
		took, slowdown := loseNodeWithLogins(b)
		harness.Report(b, "logins", took, 30*time.Second)
		if b.ReportMetric(slowdown, "p99-ratio"); slowdown > 2 {
			b.Errorf("the p99 of the connected clients rose by a factor of %.1f", slowdown)
		}
	}
}

func loseNodeWithLogins(t testing.TB) (took time.Duration, slowdown float64) {
	if !harness.FullScenario() {
		t.Skip("takes minutes: set FLOTILLA_SCENARIOS")
	}
	devices := harness.EnvInt(t, "FLOTILLA_LOGINS", 10_000)
	c := harness.New(t, harness.Options{Nodes: 3, Flags: []string{"--set", "auth.chain=[{type: builtin}]"}})
	left, lost := c.Nodes[:2], c.Nodes[2]
	rate := fmt.Sprintf("--set=limits.connect_rate=%d/s", harness.EnvInt(t, "FLOTILLA_LOGINS_RATE", loginRate))
	if err := errors.Join(left[0].Launch(rate), left[1].Launch(rate), lost.Launch()); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		n.WaitReady(t)
	}
	harness.MustCommand(t, lost, "user", "import", usersFile(t, devices))
	f := startFleet(t, devices)
	f.login(t, lost)
	harness.WaitLeaders(t, c)

	l := startLoad(t, left, passwordOf("staff"), 1000, 2000)
	usual := l.during(func() { harness.Pause(t.Context(), 25*time.Second) })
	// A lost machine takes no processor from the others. This process needs one to close its sockets.
	lower := exec.Command("chrt", "--all-tasks", "--idle", "--pid", "0", fmt.Sprint(lost.Pid()))
	if out, err := lower.CombinedOutput(); err != nil {
		t.Fatalf("chrt: %v: %s", err, out)
	}
	began, shares := time.Now(), harness.ProcessorShares()
	storm := l.during(func() {
		if err := lost.Kill(); err != nil {
			t.Fatal(err)
		}
		f.login(t, left...)
	})
	took = time.Since(began)
	idle, stolen := shares()
	t.Logf("processors meanwhile: %.0f %% idle, %.1f %% taken by the host", 100*idle, 100*stolen)
	t.Logf("usual: %v", usual)
	t.Logf("from the kill to the last login: %v", storm)
	t.Logf("its longest delivery in each second: %v", storm.longest)
	if storm.broken > 0 {
		t.Errorf("%d connections of the other nodes have ended", storm.broken)
	}
	return took, float64(storm.took.At(0.99)) / float64(usual.took.At(0.99))
}

func passwordOf(user string) string { return "secret of " + user }

func usersFile(t testing.TB, devices int) string {
	lines := make([]string, devices+1)
	harness.Together(t, len(lines), func(i int) (err error) {
		name := deviceName(i)
		if i == devices {
			name = "staff"
		}
		lines[i], err = auth.Line(name, []byte(passwordOf(name)), 0)
		return err
	})
	path := filepath.Join(t.TempDir(), "users.conf")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
