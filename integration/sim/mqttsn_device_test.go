package sim

import (
	"context"
	"encoding/hex"
	"net"
	"net/netip"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/datagram"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/snclient"
	"github.com/flotilla-mqtt/flotilla/session/auth"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

const (
	snPort   = ":1884"
	dtlsPort = ":8885"
	// snUser is the user of the plain listener, and the identity of the one pre-shared key.
	snUser = "meters"
)

// withMQTTSN gives each node a plain MQTT-SN listener, and one with DTLS and pre-shared keys.
func withMQTTSN(retry time.Duration, retries int) func(*cluster.Config) {
	return func(cfg *cluster.Config) {
		sn := transport.SNConfig{Retry: retry, Retries: retries}
		hosts := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
		cfg.Session.Authenticator = &auth.Chain{Backends: []auth.Backend{&auth.Builtin{}}, AllowAnonymous: true}
		cfg.Listeners = []transport.ClientConfig{
			{Name: "sn", Addr: snPort, Protocol: transport.ProtocolSN, SN: sn, User: snUser, Networks: hosts},
			{Name: "dtls", Addr: dtlsPort, Protocol: transport.ProtocolSN, SN: sn, PSK: transport.PSKUser},
		}
	}
}

// formWithMQTTSN forms the cluster, and returns the pre-shared key of snUser.
func (w *World) formWithMQTTSN() (key []byte, err error) {
	if err := w.form(); err != nil {
		return nil, err
	}
	key = []byte("0123456789abcdef")
	// A new cluster takes a moment to reach the feature level of keys and MQTT-SN.
	return key, w.until(readyLimit, func() error {
		user := view.NewUser{Name: snUser, UserChange: view.UserChange{PSK: hex.EncodeToString(key)}}
		_, err := w.running(w.nodes[0]).Access.AddUser(w.tb.Context(), user)
		return err
	})
}

// lossyLinks applies faults to the datagrams between a host and every node, in both directions.
func (w *World) lossyLinks(host string, faults transporttest.DatagramFaults) {
	for _, m := range w.nodes {
		w.Hub.SetDatagramFaults(host, m.id, faults)
		w.Hub.SetDatagramFaults(m.id, host, faults)
	}
}

// dialSN opens a new socket on host for a node, with DTLS if there is a key.
func (w *World) dialSN(host, node string, key []byte) (net.Conn, error) {
	cfg, addr := datagram.DialConfig{}, node+snPort
	if key != nil {
		cfg.PSKIdentity, cfg.PSK, addr = snUser, key, node+dtlsPort
	}
	network := w.Hub.Node(host)
	remote, err := network.ResolveUDP(addr)
	if err != nil {
		return nil, err
	}
	cfg.Remote = remote
	if cfg.Socket, err = network.ListenPacket(":0"); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), dialLimit)
	defer cancel()
	return datagram.Dial(ctx, addr, cfg)
}

// snPayload returns the message that a Publish event describes.
func snPayload(ev *checker.Event) []byte {
	return checker.AppendPayload(nil, checker.ID{Run: runName, Publisher: ev.Client, Topic: ev.Topic, Seq: ev.Seq}, 0)
}

// publishOrResume completes a message that an earlier connection left incomplete, or else publishes it.
func publishOrResume(sn *snclient.Client, m snclient.Message) error {
	if resumed, err := sn.Resume(context.Background()); resumed || err != nil {
		return err
	}
	return sn.Publish(context.Background(), m)
}
