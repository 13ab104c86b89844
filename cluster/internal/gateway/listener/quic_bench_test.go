package listener_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/quicport"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// startTLSAndQUIC starts a node that serves TLS over TCP, and QUIC, at one address.
func startTLSAndQUIC(b *testing.B) (addr string, client *tls.Config) {
	server, client, err := harness.SelfSigned()
	failOn(b, err)
	cfg := clustertest.Config(b, b.TempDir())
	addr = clustertest.FreePort(b)
	cfg.Logger = zap.NewNop()
	cfg.Listeners = []transport.ClientConfig{
		{Name: "tls", Addr: addr, TLS: server}, {Name: "quic", Protocol: transport.ProtocolQUIC, Addr: addr, TLS: server},
	}
	clustertest.StartCounted(b, cfg)
	return addr, client
}

func failOn(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// BenchmarkQUICThroughput sends QoS 1 messages of 100 bytes from several publishers to a persistent session each.
// The clients run in the node's process. The target for quic/tls is 0.5.
func BenchmarkQUICThroughput(b *testing.B) {
	const pairs, messages = 8, 2000
	addr, clientTLS := startTLSAndQUIC(b)
	// prepare connects the clients. The function that it returns sends all messages, and waits for their arrival.
	prepare := func(scheme string) func() time.Duration {
		var arrived sync.WaitGroup
		publishers := map[string]*mqttc.Client{}
		dial := func(opt mqttc.Options) *mqttc.Client {
			opt.URL, opt.TLS = scheme+"://"+addr, clientTLS
			c, err := mqttc.Dial(b.Context(), opt)
			failOn(b, err)
			b.Cleanup(func() { _ = c.Close() })
			return c
		}
		for i := range pairs {
			topic := fmt.Sprint(scheme, i)
			count := func(*mqttc.Client, *mqtt.Publish) { arrived.Done() }
			clustertest.Subscribe(b, dial(mqttc.Options{ClientID: topic, SessionExpiry: 60, OnMessage: count}), topic, 1)
			publishers[topic] = dial(mqttc.Options{Clean: true})
		}
		return func() time.Duration {
			began := time.Now()
			arrived.Add(pairs * messages)
			for topic, c := range publishers {
				go func() {
					for range messages {
						p := &mqtt.Publish{Topic: []byte(topic), Payload: make([]byte, 100), QoS: 1}
						if _, err := c.Send(b.Context(), p, 0); err != nil {
							b.Error(err)
							arrived.Done()
						}
					}
				}()
			}
			arrived.Wait()
			return time.Since(began)
		}
	}
	runQUIC, runTLS := prepare("quic"), prepare("mqtts")
	var overQUIC, overTLS time.Duration
	for b.Loop() {
		overQUIC += runQUIC()
		overTLS += runTLS()
	}
	total := float64(b.N * pairs * messages)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(total/overQUIC.Seconds(), "quic-msgs/s")
	b.ReportMetric(total/overTLS.Seconds(), "tls-msgs/s")
	b.ReportMetric(overTLS.Seconds()/overQUIC.Seconds(), "quic/tls")
}

// settledMemory returns the bytes of the live heap and of the stacks, once idle readers have parked.
func settledMemory() float64 {
	time.Sleep(5 * time.Second)
	for range 4 { // each collection halves a stack that is too large, and two empty the pools
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc + m.StackInuse)
}

// BenchmarkQUICIdleMemory opens 1,000 connections for each iteration, and reports what the node keeps for one,
// including its session. Each client discards its own state without telling the node. The target is 48 KiB.
func BenchmarkQUICIdleMemory(b *testing.B) {
	const connections = 1000
	addr, clientTLS := startTLSAndQUIC(b)
	clientTLS.NextProtos = []string{quicport.ALPN}
	remote, err := net.ResolveUDPAddr("udp", addr)
	failOn(b, err)
	greet := func(write func([]byte) (int, error), rd *mqtt.Reader) {
		connect, err := mqtt.Append(nil, mqtt.V5, &mqtt.Connect{CleanStart: true})
		failOn(b, err)
		_, err = write(connect)
		failOn(b, err)
		rd.SetVersion(mqtt.V5)
		p, err := rd.Next()
		if ack, ok := p.(*mqtt.Connack); !ok || ack.Code != mqtt.Success {
			b.Fatalf("got %+v: %v", p, err)
		}
	}
	addTLS := func() {
		for range connections {
			socket, err := net.Dial("tcp", addr)
			failOn(b, err)
			b.Cleanup(func() { _ = socket.Close() })
			conn := tls.Client(socket, clientTLS)
			greet(conn.Write, mqtt.NewReader(conn, mqtt.Limits{}))
		}
	}
	addQUIC := func() {
		socket, err := net.ListenPacket("udp", "127.0.0.1:0")
		failOn(b, err)
		b.Cleanup(func() { _ = socket.Close() })
		endpoint := &quic.Transport{Conn: socket}
		for range connections {
			conn, err := endpoint.Dial(b.Context(), remote, clientTLS, &quic.Config{MaxIdleTimeout: time.Hour})
			failOn(b, err)
			stream, err := conn.OpenStream()
			failOn(b, err)
			greet(stream.Write, mqtt.NewReader(stream, mqtt.Limits{}))
		}
		time.Sleep(time.Second) // for the last acknowledgements
		failOn(b, endpoint.Close())
	}
	var overQUIC, overTLS float64
	for b.Loop() {
		before := settledMemory()
		addTLS()
		between := settledMemory()
		addQUIC()
		overQUIC, overTLS = overQUIC+settledMemory()-between, overTLS+between-before
	}
	total := float64(b.N * connections)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(overQUIC/total/1024, "quic-KiB/conn")
	b.ReportMetric(overTLS/total/1024, "tls-KiB/conn")
	b.ReportMetric(overQUIC/overTLS, "quic/tls")
}
