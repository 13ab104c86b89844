package session_test

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// slowLink brings 8 KiB a second.
type slowLink struct{ net.Conn }

func (l slowLink) Read(p []byte) (int, error) {
	time.Sleep(time.Second)
	return l.Conn.Read(p[:min(len(p), 8<<10)])
}

// TestSlowLink: who takes what he is sent may take his time, also with TLS, which is of no more use once a write has timed out.
func TestSlowLink(t *testing.T) {
	for _, secure := range []bool{false, true} {
		run(t, func(r *rig) {
			first, _ := r.durable(mqtt.V311, "c")
			first.Subscribe(t, 1, "t")
			first.Close()
			settle()
			const messages = 600
			for i := range messages {
				r.cl.Publish(command.Message{Topic: []byte("t"), Payload: append([]byte(sprint(i)), make([]byte, 1<<10)...), QoS: 1})
			}
			a, b := sessiontest.Pipe(16 << 10)
			var client, server net.Conn = slowLink{a}, b
			if secure {
				client = tls.Client(client, &tls.Config{InsecureSkipVerify: true})
				server = tls.Server(server, &tls.Config{Certificates: []tls.Certificate{testkit.Issue(t, testkit.Localhost(), nil).TLS()}})
			}
			r.nodes[0].Server.Serve(server, session.Meta{Listener: "test", Transport: "pipe"})
			c := sessiontest.NewClient(client, mqtt.V311)
			defer c.Close()
			c.Connect(t, &mqtt.Connect{ClientID: "c"})
			for i := range messages {
				if m := expect[*mqtt.Publish](r, c); string(m.Payload[:6]) != sprint(i) {
					t.Fatalf("got %s, want %06d", m.Payload[:6], i)
				}
			}
		})
	}
}
