package session_test

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

type tenantByUsername struct{ session.AllowAll }

func (tenantByUsername) TenantOf(c *session.Credentials) string { return c.Username }

func TestRejectionDuringAnOutageNamesTheClient(t *testing.T) {
	rejections := make(chan map[string]string, 1)
	runCfg(t, func(c *session.Config) {
		c.Authenticator = tenantByUsername{}
		c.Lack = func() error { return session.ErrUnavailable }
		c.Events = func(name string, fields []zap.Field) {
			values := map[string]string{}
			for _, f := range fields {
				values[f.Key] = f.String
			}
			if name == "client.rejected" {
				rejections <- values
			}
		}
	}, func(r *rig) {
		c := r.dial(mqtt.V5)
		c.MustSend(t, &mqtt.Connect{ClientID: "meter", CleanStart: true, HasUsername: true, Username: "acme"})
		time.Sleep(10 * time.Second)
		if len(rejections) == 0 {
			t.Error("the connection was not rejected")
		} else if got := <-rejections; got["client"] != "meter" || got["tenant"] != "acme" || got["reason"] != "unavailable" {
			t.Errorf("rejection %v", got)
		}
	})
}
