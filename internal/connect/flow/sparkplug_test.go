package flow

import (
	"io"
	"testing"
	"testing/synctest"

	"go.yaml.in/yaml/v3"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

func TestAliasesEndWithTheConnectionAndAreNotReplayed(t *testing.T) {
	const birthTopic, dataTopic = "spBv1.0/g/NBIRTH/n", "spBv1.0/g/NDATA/n"
	// The boolean a has the alias 1.
	birth := &message.Message{
		Topic: birthTopic, Payload: []byte("\x12\x07\x0a\x01a\x10\x01\x20\x0b\x18\x00"), Receipt: 1,
	}
	data := func(seq byte) *message.Message {
		payload := append([]byte("\x12\x04\x10\x01\x70\x01\x18"), seq)
		return &message.Message{Topic: dataTopic, Payload: payload, Receipt: 1}
	}
	withRig(t, func(t *testing.T, r *rig) {
		c := r.session.Connector
		c.Decoder = &rule.Decoder{}
		// The condition skips the birth without reading its payload.
		keys := `{payload: sparkplug, where: 'levels[2] == "NDATA" && payload.metrics[0].name == "a"'}`
		var err error
		if r.do(func() { err = yaml.Unmarshal([]byte(keys), c) }); err != nil {
			t.Fatal(err)
		}
		put := func(m *message.Message) {
			r.do(func() { r.window.Put(m) })
			synctest.Wait()
		}
		put(birth)
		put(data(1))
		r.expect(t, Running, "ack:"+birthTopic+" store:"+dataTopic+" ack:"+dataTopic)
		r.do(func() { r.window.End(io.EOF) })
		r.expect(t, Running, "")
		put(data(2))
		r.expect(t, Running, "dead:"+dataTopic+" ack:"+dataTopic)

		for _, letter := range []*message.Message{birth, data(1)} {
			if err := r.session.Deliver(t.Context(), []*message.Message{letter}); err != nil {
				t.Fatal(err)
			}
		}
		r.expect(t, Running, "dead:"+dataTopic)
	})
}
