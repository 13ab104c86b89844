package retained

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// fakeBroker stores retained messages, and has the limits with which real brokers truncate their deliveries.
type fakeBroker struct {
	queue      int  // the most QoS 1 messages per SUBSCRIBE
	burst      int  // the most messages of any QoS per SUBSCRIBE
	filters    int  // it disconnects if a SUBSCRIBE has more
	statistics bool // whether it has $SYS
	staleCount int  // the count before the first update

	mu       sync.Mutex
	messages map[string]*mqtt.Publish
}

func (f *fakeBroker) put(topic, payload string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.messages[topic] = &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: 1, Retain: true}
}

// with stores n messages, and returns the way to the broker.
func (f *fakeBroker) with(n int) *Broker {
	f.messages = map[string]*mqtt.Publish{}
	for i := range n {
		f.put(fmt.Sprintf("%d/%d", i%2, i), "v")
	}
	return &Broker{
		Filters: []string{"#"}, Settle: 2 * time.Second, Timeout: 30 * time.Second, Progress: func(string, int) {},
		Options: mqttc.Options{Version: mqtt.V5, ClientID: "c", Dial: func(context.Context, string) (net.Conn, error) {
			client, server := net.Pipe()
			go f.serve(server)
			return client, nil
		}},
	}
}

func (f *fakeBroker) serve(c net.Conn) {
	defer c.Close()
	send := func(packets []mqtt.Packet) {
		var out []byte
		for _, p := range packets {
			out, _ = mqtt.Append(out, mqtt.V5, p)
		}
		if len(out) > 0 {
			_, _ = c.Write(out)
		}
	}
	r := mqtt.NewReader(c, mqtt.Limits{MaxFilters: batchSize})
	for {
		p, err := r.Next()
		if err != nil {
			return
		}
		if s, ok := p.(*mqtt.Subscribe); ok && s.Filters[0].Filter == "$SYS/#" && f.statistics {
			defer time.AfterFunc(10*time.Second, func() { send(f.sys(false)) }).Stop()
			send(f.sys(true))
		}
		out, open := f.respond(p)
		if !open {
			return
		}
		send(out)
	}
}

func (f *fakeBroker) sys(retain bool) (out []mqtt.Packet) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !retain {
		f.staleCount = 0
	}
	count := strconv.Itoa(cmp.Or(f.staleCount, len(f.messages)) + 3)
	for topic, value := range map[string]string{versionTopic: "mosquitto version 2", uptimeTopic: "1", countTopic: count} {
		out = append(out, &mqtt.Publish{Topic: []byte(topic), Payload: []byte(value), Retain: retain})
	}
	return out
}

func (f *fakeBroker) respond(p mqtt.Packet) (out []mqtt.Packet, open bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch p := p.(type) {
	case *mqtt.Connect:
		out = append(out, &mqtt.Connack{})
	case *mqtt.Pingreq:
		out = append(out, &mqtt.Pingresp{})
	case *mqtt.Unsubscribe:
		out = append(out, &mqtt.Unsuback{PacketID: p.PacketID, Codes: make([]mqtt.ReasonCode, len(p.Filters))})
	case *mqtt.Subscribe:
		return f.deliver(p), f.filters == 0 || len(p.Filters) <= f.filters
	case *mqtt.Publish:
		ack := &mqtt.Puback{PacketID: p.PacketID}
		switch string(p.Payload) {
		case "disconnect":
			return nil, false
		case "refuse":
			ack.Code = mqtt.NotAuthorized
		case "discard":
		default:
			f.messages[string(p.Topic)] = p.Clone()
		}
		out = append(out, ack)
	case *mqtt.Disconnect:
		return nil, false
	}
	return out, true
}

func (f *fakeBroker) deliver(s *mqtt.Subscribe) []mqtt.Packet {
	out := []mqtt.Packet{&mqtt.Suback{PacketID: s.PacketID, Codes: make([]mqtt.ReasonCode, len(s.Filters))}}
	for _, topic := range slices.Sorted(maps.Keys(f.messages)) {
		for _, sub := range s.Filters {
			full := f.burst > 0 && len(out) > f.burst || sub.QoS > 0 && f.queue > 0 && len(out) > f.queue
			if full || sub.RetainHandling == 2 || !router.Matches(sub.Filter, []byte(topic)) {
				continue
			}
			p := *f.messages[topic]
			p.QoS = min(p.QoS, sub.QoS)
			p.PacketID = uint16(len(out)) * uint16(p.QoS)
			out = append(out, &p)
		}
	}
	return out
}
