package group

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestPumpWaitsForATickAfterAnOutage_I12(t *testing.T) {
	for _, expires := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := leadOf(t, command.AppendConfigure(nil, &command.Configure{Settings: command.ShardSettings{Guarantees: true}}))
			m := command.Message{Topic: []byte("t"), Payload: []byte("x"), QoS: 1, HasExpiry: expires, Expiry: 15}
			relay := command.AppendPublish(nil, &command.Publish{Flags: command.ToInboxes | command.Relay, Message: m.Append(nil)})
			h := command.Header{Time: 1, MessageTime: 1, NodeClocks: l.gs.clocks.Record([]string{"n1"}, 1).Encode()}
			if _, _, err := l.State.Apply(2, command.BuildEntry(nil, &h, command.AppendBatch(nil, &command.BatchHeader{}, relay))); err != nil {
				t.Fatal(err)
			}
			waits := func(when string, want bool) {
				if err := (unexpiredOrigins{l.State, l}).Read(0, func() {}); (err != nil) != want {
					t.Errorf("%s, with expiry %v: the pump gets %v", when, expires, err)
				}
			}
			waits("after the election", expires)
			l.stamper.beginTick()()
			waits("after a tick", false)
			committed := l.stamper.beginTick()
			time.Sleep(time.Minute) // without a quorum
			committed()
			waits("after a tick from before the outage", expires)
			l.stamper.beginTick()()
			waits("after the next tick", false)
		})
	}
}
