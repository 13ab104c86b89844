package sim

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/quicport"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

const (
	quicPort = ":14567"
	// quicFaultTime is shorter than faultTime, because the cryptography takes real time.
	quicFaultTime = 10 * time.Second
	// rebindEvery is how often every other connection gets a new source port.
	rebindEvery = 1500 * time.Millisecond
)

// TestSeedsOverQUIC plays the workload and the faults of TestSeeds with clients that use QUIC, lose datagrams and
// change their addresses. Each run also kills every node once. It takes the same environment variables.
func TestSeedsOverQUIC(t *testing.T) {
	serverTLS, clientTLS, err := harness.SelfSigned()
	if err != nil {
		t.Fatal(err)
	}
	newSeedRun(t, 1).all(t, func(t *testing.T, o Options) *checker.Report {
		var w *World
		var open sync.WaitGroup
		var dialed atomic.Int64
		o.LargePayloads = o.Seed%4 == 0
		o.Configure = func(cfg *cluster.Config) {
			host, _, _ := net.SplitHostPort(cfg.MQTTAddr)
			cfg.Listeners = []transport.ClientConfig{
				{Name: "quic", Protocol: transport.ProtocolQUIC, Addr: host + quicPort, TLS: serverTLS},
			}
		}
		o.Dial = func(ctx context.Context, host, node string) (net.Conn, error) {
			lossy := transporttest.DatagramFaults{Drop: 0.02, Duplicate: 0.02, Reorder: 0.02}
			w.Hub.SetDatagramFaults(host, node, lossy)
			w.Hub.SetDatagramFaults(node, host, lossy)
			remote, err := w.Hub.Node(host).ResolveUDP(node + quicPort)
			if err != nil {
				return nil, err
			}
			socket, err := w.Hub.Node(host).ListenPacket(":0")
			if err != nil {
				return nil, err
			}
			conn, err := quicport.DialPacket(ctx, socket, remote, clientTLS)
			if err != nil {
				return nil, err
			}
			moves := dialed.Add(1)%2 == 0
			open.Go(func() {
				for moves && !endsWithin(conn.Done(), rebindEvery) {
					socket.(*transporttest.PacketConn).Rebind()
				}
				<-conn.Done()
			})
			return conn, nil
		}
		w = NewWorld(t, o)
		runWithKills(w)
		open.Wait()
		r := report(t, w)
		if r != nil && (r.Acked[1] == 0 || r.Acked[2] == 0 || dialed.Load() == 0) {
			t.Errorf("%d connections over QUIC got %v acknowledgements", dialed.Load(), r.Acked)
		}
		return r
	})
}

func endsWithin(done <-chan struct{}, d time.Duration) bool {
	select {
	case <-done:
		return true
	case <-time.After(d):
		return false
	}
}

// runWithKills kills one node after the other under the workload, and then plays random faults.
func runWithKills(w *World) {
	if err := w.form(); err != nil {
		w.Failf("the cluster does not form: %v", err)
		w.Close(false)
		return
	}
	l := NewWorkload(w)
	l.Start()
	for i, m := range w.nodes {
		time.Sleep(time.Second)
		w.Crash(i%2 == 0, 0, m)
		time.Sleep(time.Second)
		w.Start(m)
	}
	f := &faults{w: w, rng: rand.New(rand.NewPCG(w.opt.Seed, 100)), end: time.Now().Add(quicFaultTime)}
	f.run()
	w.finish(l)
}
