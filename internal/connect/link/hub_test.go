package link

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// hubTLS writes the certificates of the example, and returns the settings of a server that requires them.
func hubTLS(t *testing.T, dir string) *tls.Config {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	must(t, err)
	cert := testkit.IssueForKey(t, testkit.Localhost(), nil, key)
	cert.Write(t, dir+"/hub-ca.pem", "")
	cert.Write(t, dir+"/gateway.pem", dir+"/gateway.key")
	return &tls.Config{
		Certificates: []tls.Certificate{cert.TLS()},
		ClientAuth:   tls.RequireAnyClientCert, NextProtos: []string{"x-amzn-mqtt-ca"},
		MinVersion: tls.VersionTLS13,
	}
}

// startHub terminates TLS in front of a broker. It reports the protocol of each successful handshake.
func startHub(t *testing.T, settings *tls.Config, b *connecttest.Broker, protocols chan<- string) string {
	listener, err := tls.Listen("tcp", "127.0.0.1:0", settings)
	must(t, err)
	var serving sync.WaitGroup
	serve := func(front *tls.Conn) {
		defer func() { _ = front.Close() }()
		if front.Handshake() != nil {
			_, _ = io.Copy(io.Discard, front.NetConn()) // a reset would overtake the alert
			return
		}
		protocols <- front.ConnectionState().NegotiatedProtocol
		back, err := net.Dial("tcp", strings.TrimPrefix(b.URL, "mqtt://"))
		if err != nil {
			t.Error(err)
			return
		}
		serving.Go(func() { _, _ = io.Copy(front, back) })
		_, _ = io.Copy(back, front)
		_ = back.Close()
	}
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			serving.Go(func() { serve(conn.(*tls.Conn)) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		serving.Wait()
	})
	return listener.Addr().String()
}

func TestCloudHubExample(t *testing.T) {
	dir, b, protocols := t.TempDir(), replying(t, mqtt.Connack{}), make(chan string, 10)
	settings := hubTLS(t, dir)
	aws, azure := startHub(t, settings, b, protocols), startHub(t, settings, b, protocols)
	load := func(pairs ...string) []*config.Connector {
		return connecttest.Deployed(t, "cloud-hub", append(pairs, "/run/secrets", dir,
			"example-ats.iot.eu-central-1.amazonaws.com:443", aws, "example.azure-devices.net:8883", azure)...)
	}
	publish := func(c *config.Connector) error {
		p := NewPublisher(&c.To.MQTT.Broker, "g")
		p.ClientID = c.To.MQTT.ClientID
		defer p.Close()
		return p.Publish(t.Context(), publishes("1"), func(int, mqtt.ReasonCode) {})
	}
	for _, c := range load() {
		must(t, publish(c))
	}
	got := fmt.Sprintf("%q %q %s %d", <-protocols, <-protocols, b.ClientIDs(), len(b.Published()))
	if want := `"x-amzn-mqtt-ca" "" [gateway-7 gateway-7] 2`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for hint, pairs := range map[string][]string{
		"check alpn":     {"x-amzn-mqtt-ca", "other"},
		"check tls.cert": {", cert: /run/secrets/gateway.pem, key: /run/secrets/gateway.key", ""},
	} {
		err := publish(load(pairs...)[0])
		if connecttest.Class(err) != "refused" || !strings.Contains(err.Error(), hint) {
			t.Errorf("want a refusal with %q: %v", hint, err)
		}
	}
}
