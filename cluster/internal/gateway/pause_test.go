package gateway_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// gatedConn reads only while nobody holds gate.
type gatedConn struct {
	net.Conn
	gate *sync.Mutex
}

func (c gatedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.gate.Lock()
	defer c.gate.Unlock()
	return n, err
}

// TestStalledSubscriberKeepsTheNewest: under drop_oldest a connected subscriber that reads nothing loses old
// messages, and gets the newest when it reads again.
func TestStalledSubscriberKeepsTheNewest(t *testing.T) {
	t.Parallel()
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards, cfg.Settings.InboxMaxBytes, cfg.Lease.LostAfter = 1, 14<<20, 30*time.Second
	cfg.Settings.InboxOverflow = "drop_oldest"
	n, _ := clustertest.StartCounted(t, cfg)
	var gate, mu sync.Mutex
	var got []byte
	viewer, err := mqttc.Dial(t.Context(), mqttc.Options{
		URL: "mqtt://" + n.Addrs().MQTT, ClientID: "viewer", SessionExpiry: 3600,
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			return gatedConn{c, &gate}, err
		},
		OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) {
			mu.Lock()
			defer mu.Unlock()
			got = append(got, p.Payload[0])
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer viewer.Abort()
	clustertest.Subscribe(t, viewer, "picture", 1)
	gate.Lock()
	read := sync.OnceFunc(gate.Unlock)
	defer read()
	camera := clustertest.Dial(t, n, "camera", true, nil)
	publish := func(i byte, size int) {
		clustertest.Send(t, camera, mqtt.Publish{Topic: []byte("picture"), Payload: bytes.Repeat([]byte{i}, size), QoS: 1})
	}
	waitWindow := func(ok func(uint16) bool) {
		t.Helper()
		clustertest.WaitFor(t, time.Minute, "the window of the session to change", func() string {
			if info, _ := n.Groups.Replicas()[0].State.Session(command.SessionKey{ClientID: "viewer"}); !ok(info.ReceiveMax) {
				return fmt.Sprint(info.ReceiveMax)
			}
			return ""
		})
	}
	publish(0, 11<<20) // more than the sockets take
	publish(1, 1<<20)
	waitWindow(func(w uint16) bool { return w == 1 })
	for i := byte(2); i <= 6; i++ {
		publish(i, 1<<20)
	}
	read()
	clustertest.WaitFor(t, time.Minute, "the pictures", func() string {
		mu.Lock()
		defer mu.Unlock()
		if !slices.Equal(got, []byte{0, 1, 5, 6}) { // 0 was being sent, and 1 was within the window
			return fmt.Sprint(got)
		}
		return ""
	})
	waitWindow(func(w uint16) bool { return w > 1 })
}
