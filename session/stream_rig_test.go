package session_test

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// streamRig is a node with metrics, in a cluster that has the stream "s".
type streamRig struct {
	*sessiontest.Node
	*sessiontest.Stream
	metrics *prometheus.Registry
}

func newStreamRig(r *rig) *streamRig {
	return &streamRig{Node: r.nodes[0], Stream: r.cl.AddStream("s", 16), metrics: prometheus.NewRegistry()}
}

func runStream(t *testing.T, fn func(*rig, *streamRig)) {
	run(t, func(r *rig) {
		b := newStreamRig(r)
		b.Server = session.NewServer(session.DefaultConfig(), b.Backend(), nil, b.metrics)
		fn(r, b)
	})
}

// change is Stream.Change at a moment when nothing else moves.
func (b *streamRig) change(fn func()) {
	settle()
	b.Change(fn)
	settle()
}

// add appends n copies of m, each with its offset as the payload.
func (b *streamRig) add(partition, n int, m command.Message) {
	b.change(func() {
		for range n {
			offset := len(b.Partitions[partition]) + 1
			m.Payload = []byte(sprint(offset))
			b.Partitions[partition] = append(b.Partitions[partition], session.Delivery{Seq: uint64(offset), Msg: m})
		}
	})
}

// store appends m to the first partition.
func (b *streamRig) store(m command.Message) {
	b.change(func() {
		b.Partitions[0] = append(b.Partitions[0], session.Delivery{Seq: uint64(len(b.Partitions[0]) + 1), Msg: m})
	})
}

func onTopic(topic string) command.Message { return command.Message{Topic: []byte(topic), QoS: 1} }

// consume expects and acknowledges a range of offsets on the topic t.
func (r *rig) consume(c *sessiontest.Client, first, last int) {
	r.Helper()
	for i := first; i <= last; i++ {
		c.MustSend(r.T, &mqtt.Puback{PacketID: c.ExpectPublish(r.T, "t", sprint(i)).PacketID})
	}
}

// propertyValues returns the values of a user property, each followed by a semicolon.
func propertyValues(p *mqtt.Publish, key string) (values string) {
	_ = mqtt.ReadProps(p.Props, func(p mqtt.Property) bool {
		if string(p.Key) == key {
			values += string(p.Value) + ";"
		}
		return true
	})
	return values
}
