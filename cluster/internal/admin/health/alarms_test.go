package health_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session"
)

// loginService answers every login with its verdict.
type loginService struct{ verdict atomic.Pointer[error] }

func (s *loginService) Authenticate(context.Context, *session.Credentials) (session.Principal, error) {
	return session.Principal{}, *s.verdict.Load()
}

// expectAlarms checks that the list and the metric show exactly the given alarms.
func expectAlarms(t *testing.T, n *cluster.Node, reg *prometheus.Registry, want ...string) {
	t.Helper()
	var listed, measured []string
	for _, a := range n.Alarms(t.Context()) {
		listed = append(listed, a.Name)
	}
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == "flotilla_alarm_active" && m.GetGauge().GetValue() == 1 {
				measured = append(measured, m.GetLabel()[0].GetValue())
			}
		}
	}
	if !slices.Equal(listed, want) || !slices.Equal(measured, want) {
		t.Errorf("the list has %q and the metric %q, want %q", listed, measured, want)
	}
}

func TestOnlyAFailingLoginServiceRaisesItsAlarm(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		service, cfg := &loginService{}, clustertest.Config(t, t.TempDir())
		cfg.Session.Authenticator = service
		n, reg := clustertest.StartCounted(t, cfg)
		login := func(times int, verdict error) {
			service.verdict.Store(&verdict)
			for range times {
				c, err := clustertest.Connect(t.Context(), t, mqttc.Options{URL: "mqtt://" + n.Addrs().MQTT, ClientID: "d", Clean: true})
				if (err == nil) != (verdict == nil) {
					t.Fatalf("the verdict %v led to %v", verdict, err)
				} else if err == nil {
					_ = c.Close()
				}
			}
			time.Sleep(2 * time.Second)
		}
		down := session.ServiceError{Err: errors.New("status 500")}
		login(10, errors.New("too many logins are queued after failed logins"))
		login(4, down)
		expectAlarms(t, n, reg)
		login(6, nil)
		login(9, session.ErrBadCredentials)
		login(2, down)
		expectAlarms(t, n, reg)

		login(1, down)
		expectAlarms(t, n, reg, "login_service_failing")
		mentions(t, n.Status(t.Context()).Reasons, "7 logins failed because of it, and 6 were accepted")
		if slices.ContainsFunc(n.ReadyChecks(), func(c view.Check) bool { return !c.OK }) {
			t.Errorf("the node is not ready: %v", n.ReadyChecks())
		}
		time.Sleep(time.Minute)
		expectAlarms(t, n, reg)
	})
}

func TestLastingAPIKeyRaisesAnAlarmBeforeItExpires(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const day = 24 * time.Hour
		var ahead atomic.Int64
		cfg := clustertest.Config(t, t.TempDir())
		cfg.Clock = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		n, reg := clustertest.StartCounted(t, cfg)
		for _, days := range []int64{0, 29, 30} {
			if _, err := n.CreateAPIKey(t.Context(), view.NewAPIKey{Name: fmt.Sprint("k", days), Role: "admin", TTLSeconds: days * 86400}, "test"); err != nil {
				t.Fatal(err)
			}
		}
		ahead.Store(int64(22*day + time.Hour))
		expectAlarms(t, n, reg)
		ahead.Store(int64(24 * day))
		expectAlarms(t, n, reg, "api_key_expiring")
		if s := n.Status(t.Context()); !s.Healthy || !strings.Contains(fmt.Sprint(s.Hints), "the API key k30 expires") {
			t.Errorf("healthy: %v, hints: %q", s.Healthy, s.Hints)
		}
		ahead.Store(int64(31 * day))
		expectAlarms(t, n, reg)
	})
}
