package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/datagram"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/snclient"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	devicePassword = "a password for devices"
	deviceKey      = "0123456789abcdef"
	// refusalWait is how long a client waits for an answer that must not come. MQTT-SN refuses by silence.
	refusalWait = 200 * time.Millisecond
)

// way is a listener and the kind of client that uses it. Its name is also that of its tenant, whose user is dev.
type way struct {
	name, transport string
	// psk and cert say how a DTLS client proves itself.
	psk, cert bool
}

func allWays() []way {
	return []way{
		{name: "tcp", transport: "tcp"},
		{name: "quic", transport: "quic"},
		{name: "sn", transport: "sn"},
		{name: "psk", transport: "dtls", psk: true},
		{name: "pskport", transport: "dtls", psk: true},
		{name: "cert", transport: "dtls", cert: true},
	}
}

// device is a connected client of any transport.
type device struct {
	id        string
	publish   func(ctx context.Context, topic, payload string) error
	subscribe func(ctx context.Context, filter string) error
	close     func()
	messages  chan string
	lost      <-chan struct{}
}

// login is what a device presents. The zero value is accepted.
type login struct {
	id    string
	wrong bool // a wrong password or key, or no certificate
	cert  string
}

// matrix is a cluster of a store node and a gateway, which has a listener for each way.
type matrix struct {
	*testNode
	ids int
}

func (m *matrix) dial(ctx context.Context, t *testing.T, w way, l login) (*device, error) {
	m.ids++
	d := &device{id: cmp.Or(l.id, fmt.Sprint("device-", m.ids)), messages: make(chan string, 16)}
	connect := m.connectSN
	if w.transport == "tcp" || w.transport == "quic" {
		connect = m.connectMQTT
	}
	if err := connect(ctx, d, m.addr(t, w.name), w, l); err != nil {
		return nil, err
	}
	t.Cleanup(d.close)
	return d, nil
}

func (m *matrix) connectMQTT(ctx context.Context, d *device, addr string, w way, l login) error {
	o := mqttc.Options{
		URL: "mqtt://" + addr, ClientID: d.id, Clean: true, Username: w.name + ":dev", Password: []byte(devicePassword),
		OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) { d.messages <- string(p.Payload) },
	}
	if w.transport == "quic" {
		o.URL, o.TLS = "quic://"+addr, m.clientTLS("broker", l.cert)
	}
	if l.wrong {
		o.Password = []byte("wrong")
	}
	c, err := mqttc.Dial(ctx, o)
	if err != nil {
		return err
	}
	d.lost, d.close = c.Done(), func() { _ = c.Close() }
	d.publish = func(ctx context.Context, topic, payload string) error {
		ack, err := c.Publish(ctx, &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: 1})
		if err == nil && ack.Code.Failed() {
			return errDenied
		}
		return err
	}
	d.subscribe = func(ctx context.Context, filter string) error {
		codes, err := c.Subscribe(ctx, mqtt.SubscribeFilter{Filter: filter, QoS: 1})
		if err == nil && codes[0].Failed() {
			return errDenied
		}
		return err
	}
	return nil
}

var errDenied = errors.New("denied")

func (m *matrix) connectSN(ctx context.Context, d *device, addr string, w way, l login) error {
	var cfg datagram.DialConfig
	switch {
	case w.psk && l.wrong:
		cfg.PSKIdentity, cfg.PSK = w.name+":dev", []byte("not the right key")
	case w.psk:
		cfg.PSKIdentity, cfg.PSK = w.name+":dev", []byte(deviceKey)
	case w.cert && l.wrong:
		cfg.TLS = m.clientTLS("broker", "")
	case w.cert:
		cfg.TLS = m.clientTLS("broker", cmp.Or(l.cert, "pump"))
		cfg.TLS.Certificates = []tls.Certificate{*orPanic(cfg.TLS.GetClientCertificate(nil))} // which DTLS reads
	}
	conn, err := datagram.Dial(ctx, addr, cfg)
	if err != nil {
		return err
	}
	c := snclient.New(conn, snclient.Options{
		ClientID: d.id, CleanSession: true, Retries: 60,
		OnMessage: func(m snclient.Message) { d.messages <- string(m.Payload) },
	})
	if err := c.Connect(ctx); err != nil {
		c.Close()
		return err
	}
	d.lost, d.close = c.Lost(), func() {
		ctx, cancel := context.WithTimeout(context.Background(), refusalWait)
		defer cancel()
		if c.Err() == nil {
			_ = c.Disconnect(ctx) // without an answer the gateway has the datagram all the same
		}
		c.Close()
	}
	denied := func(err error) error {
		if rejected := new(snclient.RejectedError); errors.As(err, &rejected) {
			return errDenied
		}
		return err
	}
	d.publish = func(ctx context.Context, topic, payload string) error {
		return denied(c.Publish(ctx, snclient.Message{Topic: topic, Payload: []byte(payload), QoS: 1}))
	}
	d.subscribe = func(ctx context.Context, filter string) error {
		_, err := c.Subscribe(ctx, filter, 1)
		return denied(err)
	}
	return nil
}

// admitted connects a device. It tries again, because a limit is lifted a moment after its command returns.
func (m *matrix) admitted(t *testing.T, w way, l login) (d *device) {
	t.Helper()
	clustertest.WaitFor(t, time.Minute, "a connection to "+w.name, func() string {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var err error
		if d, err = m.dial(ctx, t, w, l); err != nil {
			return err.Error()
		}
		return ""
	})
	return d
}

// getsIn reports whether a device connects within refusalWait.
func (m *matrix) getsIn(t *testing.T, w way, l login) bool {
	ctx, cancel := context.WithTimeout(t.Context(), refusalWait)
	defer cancel()
	_, err := m.dial(ctx, t, w, l)
	return err == nil
}

func (m *matrix) refused(t *testing.T, w way, l login) {
	t.Helper()
	if m.getsIn(t, w, l) {
		t.Errorf("listener %s admits %+v", w.name, l)
	}
}

// ends waits until the broker has ended the connection. A DTLS client that the broker no longer trusts gets no
// DISCONNECT, so this asks the broker.
func (m *matrix) ends(t *testing.T, w way, d *device) {
	t.Helper()
	clustertest.WaitFor(t, time.Minute, "the end of the connection to "+w.name, func() string {
		if out, code := m.command(t, "", "client", "show", d.id, "--tenant", w.name); code != exitNotFound {
			return out
		}
		return ""
	})
}

func (d *device) receives(t *testing.T, want string) {
	t.Helper()
	select {
	case got := <-d.messages:
		if got != want {
			t.Errorf("%s receives %q, want %q", d.id, got, want)
		}
	case <-time.After(time.Minute):
		t.Fatalf("%s does not receive %q", d.id, want)
	}
}
