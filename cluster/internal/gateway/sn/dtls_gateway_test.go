package sn_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pion/dtls/v3/pkg/crypto/selfsign"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/sn"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/datagram"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

const deviceKey = "0123456789abcdef"

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// dialer connects a new socket of a host.
type dialer func(host string, cfg datagram.DialConfig) (net.Conn, net.PacketConn, error)

func withKey(key string) datagram.DialConfig {
	return datagram.DialConfig{PSKIdentity: "pump", PSK: []byte(key)}
}

// openGateway serves MQTT-SN over DTLS: with pre-shared keys, unless cfg has a certificate.
func openGateway(t *testing.T, cfg transport.ClientConfig, logins session.Authenticator) dialer {
	hub, cluster, settings := transporttest.NewHub(), sessiontest.New(), session.DefaultConfig()
	settings.Authenticator = logins
	server := cluster.AddNode(settings, cfg.Logger, nil).Server
	cfg.Protocol, cfg.Network, cfg.Addr = transport.ProtocolSN, hub.Node("node"), ":8885"
	if cfg.TLS == nil {
		cfg.PSK = transport.PSKUser
	}
	base, err := transport.OpenPacketPort(cfg)
	check(t, err)
	gateway, credential := sn.New(sn.Config{Port: base, Server: server}), datagram.Credential{Key: []byte(deviceKey)}
	port, err := datagram.Open(base, gateway, func(string) (datagram.Credential, bool) { return credential, true })
	check(t, err)
	t.Cleanup(func() {
		check(t, server.Stop(context.Background()))
		gateway.Close()
		check(t, port.Close())
		cluster.Close()
	})
	return func(host string, cfg datagram.DialConfig) (net.Conn, net.PacketConn, error) {
		socket, err := hub.Node(host).ListenPacket(":0")
		check(t, err)
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		cfg.Socket, cfg.Remote = socket, base.Addr()
		c, err := datagram.Dial(ctx, "acme.example:8885", cfg)
		return c, socket, err
	}
}

// loginLog refuses every login, and passes on what it has been told of the handshake.
type loginLog chan *tls.ConnectionState

func (l loginLog) Authenticate(_ context.Context, c *session.Credentials) (session.Principal, error) {
	l <- c.TLS
	return session.Principal{}, session.ErrNotAuthorized
}

// Login backends choose the tenant by the CA and by the server name.
func TestLoginSeesTheHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cert, err := selfsign.GenerateSelfSigned()
		check(t, err)
		both := &tls.Config{
			Certificates: []tls.Certificate{cert}, InsecureSkipVerify: true,
			ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool(),
		}
		leaf, err := x509.ParseCertificate(cert.Certificate[0])
		check(t, err)
		both.ClientCAs.AddCert(leaf)
		logins := make(loginLog, 1)
		dial := openGateway(t, transport.ClientConfig{TLS: both, SN: transport.SNConfig{QoSMinusOne: true}}, logins)
		c, _, err := dial("device", datagram.DialConfig{TLS: both})
		check(t, err)
		defer func() { check(t, c.Close()) }()
		for name, packet := range map[string]string{"CONNECT": "\x07\x04\x04\x01\x00\x3cc", "QoS -1": "\x07\x0c\x62ab\x00\x00"} {
			_, err = c.Write([]byte(packet))
			check(t, err)
			if got := <-logins; got == nil || got.ServerName != "acme.example" || !got.VerifiedChains[0][0].Equal(leaf) {
				t.Errorf("the login of %s sees %+v", name, got)
			}
		}
	})
}

func TestWrongKeyIsLoggedAsAFailedLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.DebugLevel)
		dial := openGateway(t, transport.ClientConfig{Logger: zap.New(core)}, nil)
		if _, _, err := dial("10.1.2.3", withKey("guessed key")); err == nil {
			t.Fatal("a wrong key was accepted")
		}
		lines := logs.FilterField(zap.String("event", "client.rejected")).All()
		if len(lines) != 1 {
			t.Fatalf("the log has %d refusals", len(lines))
		}
		line := fmt.Sprint(lines[0].ContextMap())
		for text, want := range map[string]bool{"user:pump": true, "reason:auth": true, "peer:10.1.2.3:": true, deviceKey: false} {
			if strings.Contains(line, text) != want {
				t.Errorf("whether the line contains %q should be %v: %s", text, want, line)
			}
		}
	})
}

func memoryInUse() int {
	synctest.Wait()
	runtime.GC()
	runtime.GC() // the second one empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// TestIdleMemory measures heap and stacks for each connected MQTT-SN client over DTLS, its session included.
// FLOTILLA_DTLS_CONNS sets the number of clients.
func TestIdleMemory(t *testing.T) {
	const target = 48 << 10
	clients, err := strconv.Atoi(cmp.Or(os.Getenv("FLOTILLA_DTLS_CONNS"), "200"))
	check(t, err)
	synctest.Test(t, func(t *testing.T) {
		dial := openGateway(t, transport.ClientConfig{}, nil)
		before := memoryInUse()
		for i := range clients {
			c, socket, err := dial("devices", withKey(deviceKey))
			check(t, err)
			_, err = fmt.Fprintf(c, "\x0e\x04\x04\x01\x0e\x10%08d", i) // CONNECT with a keep alive of one hour
			check(t, err)
			answer := make([]byte, 16)
			if n, err := c.Read(answer); err != nil || string(answer[:n]) != "\x03\x05\x00" {
				t.Fatalf("the answer to CONNECT is %x, %v", answer[:n], err)
			}
			// The client goes away unheard, so that only the server's memory remains.
			check(t, socket.Close())
			_ = c.Close() // its socket is closed
		}
		active := (memoryInUse() - before) / clients
		time.Sleep(time.Minute)
		idle := (memoryInUse() - before) / clients
		t.Logf("%d clients: %.1f KiB each just after a datagram, %.1f KiB when idle", clients,
			float64(active)/1024, float64(idle)/1024)
		if idle > target {
			t.Errorf("an idle connection takes %d bytes, want at most %d", idle, target)
		}
	})
}
