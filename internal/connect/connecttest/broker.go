package connecttest

import (
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Script decides what a Broker replies. Its zero value accepts everything.
type Script struct {
	// Connack is the reply to every CONNECT.
	Connack mqtt.Connack
	// Reply may replace the usual reply to a packet. If it returns nil, the usual reply is sent. The broker
	// closes the connection after a DISCONNECT, and at a nil packet.
	// Connections call it concurrently.
	Reply func(p mqtt.Packet) []mqtt.Packet
}

// Broker is an MQTT server that routes nothing and records what it receives.
type Broker struct {
	URL    string
	script Script

	mu        sync.Mutex
	clientIDs []string
	published []*message.Message
	acked     []uint16
}

// StartBroker listens on loopback until the test ends.
func StartBroker(t testing.TB, script Script) *Broker {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b := &Broker{URL: "mqtt://" + listener.Addr().String(), script: script}
	ctx, stop := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { _ = conn.Close() })
			serving.Go(func() { b.serve(conn) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		stop()
		serving.Wait()
	})
	return b
}

func (b *Broker) serve(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	reader := mqtt.NewReader(conn, mqtt.DefaultLimits())
	for {
		p, err := reader.Next()
		if err != nil || p.Type() == mqtt.TypeDisconnect {
			return
		}
		replies := b.record(p)
		if b.script.Reply != nil {
			if scripted := b.script.Reply(p); scripted != nil {
				replies = scripted
			}
		}
		for _, reply := range replies {
			if reply == nil || mqtt.WritePacket(conn, reader.Version(), reply) != nil ||
				reply.Type() == mqtt.TypeDisconnect {
				return
			}
		}
	}
}

// record notes a packet and returns the usual reply.
func (b *Broker) record(p mqtt.Packet) []mqtt.Packet {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch p := p.(type) {
	case *mqtt.Connect:
		b.clientIDs = append(b.clientIDs, p.ClientID)
		connack := b.script.Connack
		return []mqtt.Packet{&connack}
	case *mqtt.Publish:
		b.published = append(b.published, message.FromPublish(p, time.Now()))
		if p.QoS > 0 {
			return []mqtt.Packet{&mqtt.Puback{PacketID: p.PacketID}}
		}
	case *mqtt.Puback:
		b.acked = append(b.acked, p.PacketID)
	case *mqtt.Subscribe:
		return []mqtt.Packet{Granted(p)}
	case *mqtt.Pingreq:
		return []mqtt.Packet{&mqtt.Pingresp{}}
	}
	return nil
}

// Granted is the SUBACK that grants the first filter.
func Granted(p *mqtt.Subscribe) *mqtt.Suback {
	return &mqtt.Suback{PacketID: p.PacketID, Codes: []mqtt.ReasonCode{mqtt.ReasonCode(p.Filters[0].QoS)}}
}

// Pubacks is a Script that replies to each PUBLISH with the reason code of its payload, or with success.
func Pubacks(codes map[string]mqtt.ReasonCode) Script {
	return Script{Reply: func(p mqtt.Packet) []mqtt.Packet {
		if p, ok := p.(*mqtt.Publish); ok {
			return []mqtt.Packet{&mqtt.Puback{PacketID: p.PacketID, Code: codes[string(p.Payload)]}}
		}
		return nil
	}}
}

// ClientIDs returns the client id of each CONNECT so far.
func (b *Broker) ClientIDs() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.clientIDs)
}

// Published returns each PUBLISH so far, whatever the reply was.
func (b *Broker) Published() []*message.Message {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.published)
}

// Acked returns the packet id of each PUBACK so far.
func (b *Broker) Acked() []uint16 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.acked)
}
