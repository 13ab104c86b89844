package datagram_test

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/internal/datagram"
	"github.com/flotilla-mqtt/flotilla/internal/sn"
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

// openGateway serves MQTT-SN over DTLS, and returns a function that dials it.
func openGateway(t *testing.T, lg *zap.Logger) func(host, key string) (net.Conn, net.PacketConn, error) {
	hub, cluster := transporttest.NewHub(), sessiontest.New()
	server := cluster.AddNode(session.DefaultConfig(), lg, nil).Server
	base, err := transport.OpenPacketPort(transport.ClientConfig{
		Protocol: transport.ProtocolSN, Network: hub.Node("node"), Addr: ":8885", PSK: transport.PSKUser, Logger: lg,
	})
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
	return func(host, key string) (net.Conn, net.PacketConn, error) {
		socket, err := hub.Node(host).ListenPacket(":0")
		check(t, err)
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		cfg := datagram.DialConfig{Socket: socket, Remote: base.Addr(), PSKIdentity: "pump", PSK: []byte(key)}
		c, err := datagram.Dial(ctx, "node:8885", cfg)
		return c, socket, err
	}
}

func TestWrongKeyIsLoggedAsAFailedLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.DebugLevel)
		if _, _, err := openGateway(t, zap.New(core))("10.1.2.3", "guessed key"); err == nil {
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
		dial := openGateway(t, zap.NewNop())
		before := memoryInUse()
		for i := range clients {
			c, socket, err := dial("devices", deviceKey)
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
