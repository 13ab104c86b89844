package habit

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// fakeBroker delivers every message twice, so that each test also shows that duplicates hide no loss. Its defect
// applies to the clients whose ID ends with victim.
type fakeBroker struct {
	defect, victim string

	mu       sync.Mutex
	filters  map[*fakeConn][]string
	sessions map[string]bool
	retained map[string][]byte
	names    []string // every client ID, topic and filter
}

type fakeConn struct {
	net.Conn
	defect string
	lost   sync.Once
}

func newFakeBroker(defect, victim string) *fakeBroker {
	return &fakeBroker{
		defect: defect, victim: victim,
		filters: map[*fakeConn][]string{}, sessions: map[string]bool{}, retained: map[string][]byte{},
	}
}

func (b *fakeBroker) dial(context.Context, string) (net.Conn, error) {
	near, far := net.Pipe()
	go b.serve(&fakeConn{Conn: far})
	return near, nil
}

func (c *fakeConn) send(p mqtt.Packet) { _ = mqtt.WritePacket(c, mqtt.V5, p) }

func (c *fakeConn) deliver(topic string, payload []byte) {
	copies := 2
	switch c.defect {
	case "loses one":
		c.lost.Do(func() { copies = 0 })
	case "corrupts":
		payload = slices.Clone(payload)
		payload[len(payload)-1]++
	case "drops receiver":
		_ = c.Close()
	}
	for range copies {
		c.send(&mqtt.Publish{Topic: []byte(topic), Payload: payload})
	}
}

func (c *fakeConn) code(defect string) mqtt.ReasonCode {
	if c.defect == defect {
		return mqtt.QuotaExceeded
	}
	return mqtt.Success
}

func (b *fakeBroker) serve(c *fakeConn) {
	defer c.Close()
	r := mqtt.NewReader(c, mqtt.Limits{})
	for p, err := r.Next(); err == nil; p, err = r.Next() {
		if p.Type() == mqtt.TypePublish {
			switch c.defect {
			case "drops sender":
				return
			case "hangs":
				continue
			case "slow":
				time.Sleep(3 * time.Second)
			}
		}
		b.handle(c, p)
	}
}

// handle may write under the lock, because the clients never stop reading.
func (b *fakeBroker) handle(c *fakeConn, packet mqtt.Packet) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch p := packet.(type) {
	case *mqtt.Connect:
		b.connect(c, p)
	case *mqtt.Subscribe:
		b.subscribe(c, p)
	case *mqtt.Publish:
		b.publish(c, p)
	case *mqtt.Pubrel:
		c.send(&mqtt.Pubcomp{PacketID: p.PacketID})
	case *mqtt.Pingreq:
		if c.defect != "ignores pings" {
			c.send(&mqtt.Pingresp{})
		}
	}
}

func (b *fakeBroker) connect(c *fakeConn, p *mqtt.Connect) {
	b.names = append(b.names, p.ClientID)
	if strings.HasSuffix(p.ClientID, b.victim) {
		c.defect = b.defect
	}
	code := c.code("refuses session")
	switch {
	case c.defect == "denies":
		code = mqtt.NotAuthorized
	case p.CleanStart:
		code = c.code("refuses cleanup")
		delete(b.sessions, p.ClientID)
	case !code.Failed():
		b.sessions[p.ClientID] = true
	}
	c.send(&mqtt.Connack{Code: code, ReceiveMaximum: 2})
}

func (b *fakeBroker) subscribe(c *fakeConn, p *mqtt.Subscribe) {
	codes := slices.Repeat([]mqtt.ReasonCode{c.code("refuses filter")}, len(p.Filters))
	c.send(&mqtt.Suback{PacketID: p.PacketID, Codes: codes})
	for _, f := range p.Filters {
		if strings.HasPrefix(f.Filter, "$share/") {
			f.Filter = strings.SplitN(f.Filter, "/", 3)[2]
		}
		b.names, b.filters[c] = append(b.names, f.Filter), append(b.filters[c], f.Filter)
		for topic, payload := range b.retained {
			if matches(f.Filter, topic) {
				c.deliver(topic, payload)
			}
		}
	}
}

func (b *fakeBroker) publish(c *fakeConn, p *mqtt.Publish) {
	topic, code := string(p.Topic), c.code("refuses message")
	b.names = append(b.names, topic)
	switch p.QoS {
	case 1:
		c.send(&mqtt.Puback{PacketID: p.PacketID, Code: code})
	case 2:
		c.send(&mqtt.Pubrec{PacketID: p.PacketID, Code: code})
	}
	switch {
	case code.Failed():
		return
	case p.Retain && len(p.Payload) == 0:
		delete(b.retained, topic)
		return
	case p.Retain:
		b.retained[topic] = slices.Clone(p.Payload)
	}
	for receiver, filters := range b.filters {
		if slices.ContainsFunc(filters, func(filter string) bool { return matches(filter, topic) }) {
			receiver.deliver(topic, p.Payload)
		}
	}
}

// matches is exact enough for the filters of the habits, which have at most one wildcard.
func matches(filter, topic string) bool {
	if i := strings.IndexAny(filter, "+#"); i >= 0 {
		return strings.HasPrefix(topic, filter[:i]) && strings.HasSuffix(topic, filter[i+1:])
	}
	return filter == topic
}
