package session_test

import (
	"context"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// minuteAuth grants the group that a client names, for a minute.
type minuteAuth struct{}

func (a minuteAuth) Begin(context.Context, string, *session.Credentials) (session.AuthExchange, error) {
	return a, nil
}

func (minuteAuth) Step(_ context.Context, group []byte) ([]byte, bool, session.Principal, error) {
	g := &session.Grant{Groups: []string{string(group)}, Until: time.Now().Add(time.Minute)}
	return nil, true, session.Principal{Username: "ann", Grant: g}, nil
}

// TestAuthRenewsAGrant: AUTH moves the end of a connection, unless it brings other rights. The end sends the
// will.
func TestAuthRenewsAGrant(t *testing.T) {
	for _, group := range []string{"ops", "guests"} {
		runCfg(t, func(c *session.Config) { c.EnhancedAuth = minuteAuth{} }, func(r *rig) {
			witness, c := r.open(mqtt.V5, "w"), r.dial(mqtt.V5)
			witness.Subscribe(r.T, 0, "will")
			will := &mqtt.Will{Topic: "will", Payload: []byte("x")}
			c.Connect(r.T, &mqtt.Connect{ClientID: "c", AuthMethod: "m", AuthData: []byte("ops"), Will: will})
			c.ExpectNothing(r.T, 50*time.Second)
			c.MustSend(r.T, &mqtt.Auth{Code: mqtt.ReAuthenticate, AuthMethod: "m", AuthData: []byte(group)})
			if group == "ops" {
				expect[*mqtt.Auth](r, c)
				c.ExpectNothing(r.T, 59*time.Second)
			}
			c.ExpectDisconnect(r.T, mqtt.MaximumConnectTime)
			witness.ExpectPublish(r.T, "will", "x")
		})
	}
}
