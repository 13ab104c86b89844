package sn

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport"
)

func TestSharedQoS0MessageGoesToMemberThatFits(t *testing.T) {
	run(t, func(w *world) {
		const devices = 10 // more than the server offers one message to
		for i := range devices {
			w.connect(fmt.Sprint("d", i)).subscribe("$share/g/x/#", 0, 0)
		}
		large, long := strings.Repeat("x", 200-7+1), "x/"+strings.Repeat("t", 200-6-2+1)
		w.publish("x/1", large, 0)
		w.wantMessageDrops(session.DeviceTooLarge, 1)

		w.watcher.Subscribe(w.tb, 0, "$share/g/x/#")
		for range devices + 1 {
			w.publish("x/1", large, 0)
			w.watched("x/1=" + large)
		}
		for range devices + 1 {
			w.publish(long, "its REGISTER is too large", 0)
			w.watched(long + "=its REGISTER is too large")
		}
		w.wantMessageDrops("", 1)
	}, withSN(transport.SNConfig{MaxDatagram: 200}))
}

func TestRoomFillsTheDatagram(t *testing.T) {
	w := &world{tb: t}
	for _, p := range []peer{{link: w.dial()}, {link: w.dialDTLS()}, {link: w.dial(), forwarded: true, node: "node"}} {
		for limit := 240; limit < 300; limit++ { // the length field grows in this range
			room := p.room(publishHeader, limit)
			for _, size := range []int{room, room + 1} {
				data, err := p.encode(&mqttsn.Publish{Data: make([]byte, size)})
				if fits := len(data)+p.link.Overhead() <= limit; err != nil || fits != (size == room) {
					t.Errorf("limit %d: the room is %d, but %d bytes are encoded as %d (%v)", limit, room, size, len(data), err)
				}
			}
		}
	}
}
