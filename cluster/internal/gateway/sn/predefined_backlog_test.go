package sn

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// A device that has only predefined IDs ignores REGISTER, which would block its queue on every connection.
func TestBacklogKeepsItsPredefinedIDAfterUnsubscribe(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribePredefined(8, 1)
		w.publish("down/a", "1", 1)
		w.publish("down/a", "2", 1)
		l.expect(as(mqttsn.TopicPredefined, message(8, 1, first, "1")))
		l.ask(&mqttsn.Unsubscribe{MsgID: 6, TopicType: mqttsn.TopicPredefined, TopicID: 8}, &mqttsn.Unsuback{MsgID: 6})
		l.ask(&mqttsn.Puback{TopicID: 8, MsgID: first}, as(mqttsn.TopicPredefined, message(8, 1, first+1, "2")))
	})
}
