package habit

import (
	"context"
	"errors"
	"io"
	"math"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

func (b *fakeBroker) config(habits ...string) Config {
	return Config{
		URLs: []string{"a.invalid", "b.invalid"}, Client: mqttc.Options{Dial: b.dial, KeepAlive: time.Minute},
		Habits: habits, Scale: 0.001, Timeout: 20 * time.Second, Drain: 5 * time.Second,
	}
}

// output returns what the command would print. Its last line is PASS or starts with FAIL.
func output(ctx context.Context, cfg Config) string {
	defer synctest.Wait()
	defer time.Sleep(time.Minute) // A slow broker finishes after the run.
	rep, err := Run(ctx, cfg, io.Discard)
	if err != nil {
		return "FAIL " + err.Error()
	}
	var b strings.Builder
	_ = rep.Print(&b)
	if problems := rep.Problems(); len(problems) > 0 {
		return b.String() + "FAIL " + strings.Join(problems, "; ")
	}
	return b.String() + "PASS"
}

func requireMatch(t *testing.T, got, pattern string) {
	t.Helper()
	if !regexp.MustCompile("(?s)" + pattern).MatchString(got) {
		t.Fatalf("got\n%s\nwant %s", got, pattern)
	}
}

func TestAllHabitsRunTogetherAndLeaveNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeBroker("", "")
		cfg := b.config()
		for _, h := range All() {
			cfg.Habits = append(cfg.Habits, h.Name)
		}
		rep, err := Run(t.Context(), cfg, io.Discard)
		if err != nil || len(rep.Problems()) > 0 {
			t.Fatalf("%v: %+v", err, rep)
		}
		synctest.Wait()
		for _, h := range rep.Habits {
			if h.Received != h.Expected || h.PerSecond == 0 || h.Missing == nil {
				t.Errorf("%+v", h)
			}
		}
		for _, name := range b.names {
			if !strings.HasPrefix(name, rep.Prefix) {
				t.Fatalf("%s lacks the prefix %s", name, rep.Prefix)
			}
		}
		if len(b.sessions)+len(b.retained) > 0 {
			t.Errorf("%d sessions and %d retained messages remain", len(b.sessions), len(b.retained))
		}
	})
}

func TestHabitsAndRunsShareNoNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeBroker("", "")
		cfg := b.config("state", "state")
		cfg.Keep = true
		for range 2 {
			requireMatch(t, output(t.Context(), cfg), "PASS")
		}
		// Each run has two bystanders, and each habit has one device and one backend.
		if len(b.sessions) != 12 || len(b.retained) != 4 {
			t.Errorf("sessions %v, %d retained messages", b.sessions, len(b.retained))
		}
	})
}

func TestBrokerDefectsAreReported(t *testing.T) {
	const lost = "missing 1,.*FAIL.* 1 acknowledged messages are missing"
	for _, c := range []struct{ habits, defect, victim, want string }{
		{"wake wake-clean commands telemetry qos2 state flush serial", "loses one", "backend", lost},
		{"rpc broadcast broadcast-clean commands config no-match", "loses one", "dev0", lost},
		{"rpc", "loses one", "service", lost},
		{"serial", "loses one", "quiet1", lost},
		{"serial", "corrupts", "backend", "missing 3,.*FAIL"},
		{"entities state-qos0", "loses one", "backend", "[34]9 of [45]0.*PASS"},
		{"broadcast-qos0", "loses one", "dev0", "99 of 100.*PASS"},
		{"wake", "drops sender", "dev0", "dropped 3, refused 0, missing 0.*FAIL wake: 3 connections"},
		{"serial", "drops receiver", "backend", "dropped 1, refused 0, missing unknown.*FAIL"},
		{"serial", "drops receiver", "quiet0", "FAIL bystander: 1 connections"},
		{"serial", "slow", "quiet1", "longest wait 3.000s.*PASS"},
		{"serial", "hangs", "quiet1", "longest wait 5.*FAIL.*stalled"},
		{"serial", "refuses message", "quiet1", "FAIL bystander: 1 messages were refused"},
		{"telemetry", "slow", "dev0", "^[^\n]*missing unknown.*FAIL.*timeout"},
		{"telemetry flush", "hangs", "dev0", "^[^\n]*missing 0.*FAIL.*stalled"},
		{"telemetry flush", "refuses message", "dev0", "refused [45]0, missing 0.*FAIL.*only"},
		{"litter", "refuses session", "7", "90 of 100.*refused 10,.*0x97.*PASS"},
		{"litter", "refuses filter", "7", "90 of 100.*refused 10,.*0x97.*PASS"},
		{"entities", "refuses filter", "dev0", "refused 20,"},
		{"serial", "refuses filter", "backend", "^FAIL.*SUBSCRIBE refused"},
		{"commands config", "refuses session", "dev1", "^FAIL.*not ready.*0x97"},
		{"wake broadcast rpc", "denies", "dev0", "^FAIL bench.*0x87"},
		{"commands config rpc no-match", "denies", "", "^FAIL a.invalid.*0x87"},
		{"wake", "refuses cleanup", "dev0", "FAIL sessions.*remain"},
	} {
		for name := range strings.FieldsSeq(c.habits) {
			t.Run(name+" "+c.defect+" "+c.victim, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					requireMatch(t, output(t.Context(), newFakeBroker(c.defect, c.victim).config(name)), c.want)
				})
			})
		}
	}
}

func TestUnansweredPingIsADrop(t *testing.T) {
	for defect, want := range map[string]string{"": "PASS", "ignores pings": "PINGREQ.*FAIL serial: 1 connections"} {
		synctest.Test(t, func(t *testing.T) {
			cfg := newFakeBroker(defect, "script").config("serial", "state-qos0")
			cfg.Client.KeepAlive = time.Second
			requireMatch(t, output(t.Context(), cfg), want)
		})
	}
}

func TestInterruptedRunReportsAndCleansUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 1200*time.Millisecond)
		defer cancel()
		b := newFakeBroker("", "")
		requireMatch(t, output(ctx, b.config("state-qos0")), "15 of 50[^\n]*missing unknown.*FAIL.*interrupted")
		if len(b.sessions)+len(b.retained) > 0 {
			t.Errorf("%d sessions and %d retained messages remain", len(b.sessions), len(b.retained))
		}
	})
}

func TestInvalidConfig(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"--scale must":           func(c *Config) { c.Scale = math.NaN() },
		"--timeout must":         func(c *Config) { c.Timeout = 0 },
		"--drain must":           func(c *Config) { c.Drain = 0 },
		"unknown habit":          func(c *Config) { c.Habits[1] = "nap" },
		"20728 file descriptors": func(c *Config) { c.Scale = 4 },
	} {
		cfg := newFakeBroker("", "").config("flush", "litter")
		change(&cfg)
		if _, err := cfg.resolve(20000); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
