package session_test

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// refusals refuses every login in the tenant acme.1, and collects the text fields of the client.rejected events.
type refusals struct {
	mu     sync.Mutex
	events []map[string]string
}

func (f *refusals) configure(c *session.Config) { c.Authenticator, c.Events = f, f.note }

func (*refusals) Authenticate(_ context.Context, c *session.Credentials) (session.Principal, error) {
	c.Tenant = "acme.1"
	return session.Principal{}, session.ErrBadCredentials
}

func (f *refusals) note(name string, fields []zap.Field) {
	if name != "client.rejected" {
		return
	}
	event := map[string]string{}
	for _, field := range fields {
		event[field.Key] = field.String
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.events = append(f.events, event)
}

// take returns the events since its last call.
func (f *refusals) take() []map[string]string {
	settle()
	f.mu.Lock()
	defer f.mu.Unlock()
	events := f.events
	f.events = nil
	return events
}

func TestRefusedUserNameShowsNoToken(t *testing.T) {
	const jwt = "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJ4In0.c2VjcmV0"
	var f refusals
	runCfg(t, f.configure, func(r *rig) {
		for _, c := range [][2]string{
			{"ann.smith", "ann.smith"},
			{jwt, "(a JWT)"},
			{"Bearer " + jwt, "Bearer (a JWT)"},
			{"typo:" + jwt, "typo:(a JWT)"},
			{jwt + strings.Repeat("x", 500) + "|pump", "(a JWT)|pump"},
			{"pump?signature=secret", "pump?(hidden)"},
		} {
			client := r.dial(mqtt.V5)
			client.MustSend(r.T, &mqtt.Connect{Version: mqtt.V5, ClientID: "c", Username: c[0], HasUsername: true})
			expect[*mqtt.Connack](r, client)
			client.Close()
			if got := f.take(); len(got) != 1 || got[0]["user"] != c[1] {
				r.Errorf("the events are %v, want one with the user %q", got, c[1])
			}
		}
	})
}

func TestRefusedUnconnectedPublishesCannotFloodTheEvents(t *testing.T) {
	var f refusals
	runCfg(t, f.configure, func(r *rig) {
		// send publishes n messages from each of some addresses, and returns the events.
		send := func(addresses, n int) []map[string]string {
			for i := range addresses * n {
				meta := session.Meta{Peer: &net.UDPAddr{IP: net.IPv4(10, 0, byte(i/n>>8), byte(i/n)), Port: 1 + i%n}}
				if r.nodes[0].Server.PublishUnconnected(r.Context(), meta, session.UnconnectedPublish{Topic: "ab"}) == nil {
					r.Fatal("a message was accepted")
				}
			}
			return f.take()
		}
		if got := send(1, 2000); len(got) != 10 || got[0]["tenant"] != "acme.1" {
			r.Errorf("one address causes %d events, want 10 of acme.1; the first is %v", len(got), got[0])
		}
		if got := send(2, 1); len(got) != 1 {
			r.Errorf("that address and a quiet one cause %d events, want 1", len(got))
		}
		time.Sleep(10 * time.Second)
		if got := send(3000, 1); len(got) != 1000 {
			r.Errorf("many addresses cause %d events, want 1000", len(got))
		}
	})
}
