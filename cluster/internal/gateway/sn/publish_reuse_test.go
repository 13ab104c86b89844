package sn

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

func TestHeldMessageIDWithOtherContent_I1_I19(t *testing.T) {
	run(t, func(w *world) {
		reading := func(data string) *mqttsn.Publish { return as(mqttsn.TopicPredefined, message(7, 2, 4, data)) }
		l, rec := w.connect("a"), &mqttsn.Pubrec{MsgID: 4}
		w.hold()
		l.send(reading("1"), reading("2"))
		l.expect()
		w.release()
		l.expect() // the device would take the PUBREC of 1 for that of 2
		l.ask(reading("2"), rec)
		w.connect("a").ask(reading("2"), rec)
		w.connect("a").ask(reading("3"), rec)
		w.connect("a").ask(&mqttsn.Pubrel{MsgID: 4}, &mqttsn.Pubcomp{MsgID: 4})
		w.watched("up/fixed=1", "up/fixed=2", "up/fixed=3")
	})
}
