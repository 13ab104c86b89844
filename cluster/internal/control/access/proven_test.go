package access_test

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// dialProven connects as a transport does that has established something about its client.
func (r *rig) dialProven(id string, proven *session.Proven) (*mqttc.Client, error) {
	c, err := mqttc.Dial(r.Context(), mqttc.Options{ClientID: id, Dial: func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		r.n.Gateway.Server().Serve(far, session.Meta{Listener: "dtls", Transport: "dtls", Proven: proven})
		return near, nil
	}})
	if err == nil {
		r.Cleanup(func() { _ = c.Close() })
	}
	return c, err
}

// Each change must close the connections that used the key, and refuse a login over an earlier handshake. That
// holds whether the key's owner is the user, or the key only opens the port.
func TestRevokingAKeyEndsItsConnections(t *testing.T) {
	clustertest.Simulate(t, testRevokingAKeyEndsItsConnections)
}

func testRevokingAKeyEndsItsConnections(t *testing.T) {
	r := newRig(t)
	acme := r.tenant("acme", nil)
	users, ctx := r.n.Access, acme.ctx
	for _, c := range []struct {
		name   string
		revoke func(name string)
	}{
		{"changed", func(name string) { r.must(users.ChangeUser(ctx, name, view.UserChange{PSK: "bb"})) }},
		{"removed", func(name string) { r.must(users.ChangeUser(ctx, name, view.UserChange{RemovePSK: true})) }},
		{"disabled", func(name string) { r.must(users.ChangeUser(ctx, name, view.UserChange{Disabled: new(true)})) }},
		{"banned", func(name string) { r.must(users.AddBan(ctx, view.NewBan{Subject: "user:" + name})) }},
		{"recreated", func(name string) {
			r.must(users.RemoveUser(ctx, name))
			r.until("the removal", func() bool { return users.Roster().User(view.TenantOf(ctx), name) == nil })
			r.must(users.AddUser(ctx, view.NewUser{Name: name, UserChange: view.UserChange{PSK: "aa"}}))
		}},
	} {
		r.must(users.AddUser(ctx, view.NewUser{Name: c.name, UserChange: view.UserChange{PSK: "aa"}}))
		key, owner := r.n.Gateway.Server().PSK("dtls", "acme:"+c.name)
		if string(key) != "\xaa" {
			t.Fatalf("%s has the key %x", c.name, key)
		}
		logins := map[string]*session.Proven{
			"user": {Name: "acme:" + c.name, KeyOwner: owner}, "port": {Name: "acme:ann", KeyOwner: owner},
		}
		// A change that leaves the key alone must not void the handshake.
		r.must(users.ChangeUser(ctx, c.name, view.UserChange{Generate: true, Groups: &[]string{"g"}}))
		var clients []*mqttc.Client
		for mode, proven := range logins {
			client, err := r.dialProven(c.name+mode, proven)
			r.must(client, err)
			clients = append(clients, client)
		}
		c.revoke(c.name)
		for _, client := range clients {
			r.until("the end of a connection with a key that was "+c.name, func() bool { return client.Err() != nil })
		}
		for mode, proven := range logins {
			_, err := r.dialProven(c.name+mode, proven)
			if refused, ok := errors.AsType[*mqttc.RefusedError](err); !ok ||
				refused.Code != mqtt.NotAuthorized && refused.Code != mqtt.Banned {
				t.Errorf("%s, psk: %s: a login over the old handshake: %v", c.name, mode, err)
			}
		}
	}
	r.must(r.dialProven("listener", session.ProvenName("acme:ann")))
}
