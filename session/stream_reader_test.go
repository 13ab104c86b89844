package session_test

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// packetIDs receives n messages without acknowledging them.
func (r *rig) packetIDs(c *sessiontest.Client, n int) (ids []uint16) {
	r.Helper()
	for range n {
		ids = append(ids, expect[*mqtt.Publish](r, c).PacketID)
	}
	return ids
}

func (r *rig) ackIDs(c *sessiontest.Client, ids []uint16) {
	r.Helper()
	for _, id := range ids {
		c.MustSend(r.T, &mqtt.Puback{PacketID: id})
	}
}

// client describes the connection "c" once it is idle.
func (b *streamRig) client() session.ClientInfo {
	settle()
	info, _ := b.Server.Client(command.SessionKey{ClientID: "c"})
	return info
}

func TestReaderStartsAtAnExactPosition(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		b.add(1, 5, onTopic("t"))
		b.add(2, 5, onTopic("t"))
		b.add(3, 1, onTopic("unnamed"))
		c := r.open(mqtt.V311, "c")
		c.Subscribe(r.T, 1, "$stream/s@1:4,2:6/t")
		r.consume(c, 4, 5)
		c.Subscribe(r.T, 1, "$stream/s@1:6,2:6")
		c.ExpectPublish(r.T, "unnamed", sprint(1))
		c.ExpectNothing(r.T, time.Second)
	})
}

func TestReaderSeesPositionsAcrossAJump(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		b.Numbering = b.Numbering.Jump(3, 500).Jump(6, 900)
		b.add(0, 4, onTopic("t"))
		b.Removed = 4
		c := r.open(mqtt.V5, "c")
		c.MustSend(r.T, subscribeTo(1, "$stream/s@0:503"))
		if ack := expect[*mqtt.Suback](r, c); !ack.Codes[0].Failed() || !strings.Contains(ack.ReasonString, "will be 0:502") {
			r.Errorf("%+v", ack)
		}
		c.Subscribe(r.T, 1, "$stream/s@0:77")
		got := propertyValues(c.ExpectPublish(r.T, "$SYS/streams/s/gap", `{"partition":0,"missed":2}`), "stream-position")
		b.add(0, 2, onTopic("t"))
		for _, offset := range []int{5, 6} {
			got += propertyValues(c.ExpectPublish(r.T, "t", sprint(offset)), "stream-position")
		}
		if got != "501;502;900;" {
			r.Errorf("got the positions %s", got)
		}
	})
}

// firstVersionCursor returns a cursor with the offsets of the first two partitions.
func firstVersionCursor(a, b byte) string {
	return base64.RawStdEncoding.EncodeToString(append([]byte{1, 1, 0, a, 0, 0, b, 0}, slices.Repeat([]byte{0, 1, 0}, 14)...))
}

func TestReaderHearsOfAGapInAQuietPartition(t *testing.T) {
	versions(t, func(t *testing.T, v mqtt.Version) {
		runStream(t, func(r *rig, b *streamRig) {
			b.add(0, 3, onTopic("t"))
			b.Removed = 3
			c := r.open(v, "c")
			c.Subscribe(r.T, 1, fromStart)
			p := c.ExpectPublish(r.T, "$SYS/streams/s/gap", `{"partition":0,"missed":3}`)
			if v == mqtt.V5 && propertyValues(p, "stream-gap")+propertyValues(p, "stream-position") != "3;3;" {
				r.Errorf("properties: %q", p.Props)
			}
			b.change(func() {}) // another read must not repeat the notice
			b.add(0, 1, onTopic("t"))
			r.consume(c, 4, 4)
		})
	})
}

func TestReaderIsTheSameWithAnyOffset(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		c := r.open(mqtt.V5, "c")
		c.Subscribe(r.T, 1, fromStart, "$stream/s@0")
		b.add(0, 1, onTopic("t"))
		r.consume(c, 1, 1)
		c.MustSend(r.T, subscribeTo(1, "$stream/s@0:1"))
		if ack := expect[*mqtt.Suback](r, c); ack.Codes[0].Failed() || !strings.Contains(ack.ReasonString, "keeps its position") {
			r.Errorf("%+v", ack)
		}
		c.ExpectNothing(r.T, time.Second)
		r.wantFilters("c", fromStart)
		c.MustSend(r.T, &mqtt.Unsubscribe{PacketID: 1, Filters: []string{"$stream/s"}})
		expect[*mqtt.Unsuback](r, c)
		r.wantFilters("c")
	})
}

func TestReadersOfEarlierVersionsAreMerged(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		b.add(0, 3, onTopic("a"))
		b.add(1, 3, onTopic("b"))
		r.durable(mqtt.V5, "c")
		ref := command.SessionRef{SessionKey: command.SessionKey{ClientID: "c"}, Epoch: b.client().Epoch}
		if _, err := b.Subscribe(r.Context(), ref, []command.Subscription{
			{Filter: "$stream/s@0", Cursor: firstVersionCursor(3, 4)},
			{Filter: fromStart, QoS: 1, Cursor: firstVersionCursor(4, 4)},
			{Filter: "$stream/s@latest", Cursor: firstVersionCursor(4, 3)},
		}); err != nil {
			r.Fatal(err)
		}
		for range 2 {
			c, _ := r.durable(mqtt.V5, "c")
			r.packetIDs(c, 2)
			c.ExpectNothing(r.T, time.Second)
			r.wantFilters("c", fromStart)
		}
	})
}

func TestReaderUsesOnlyStoredPacketIDs(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		b.add(0, 1, onTopic("t"))
		c, _ := r.durableMax(mqtt.V5, "c", 3000)
		c.Subscribe(r.T, 1, fromStart)
		late := r.packetIDs(c, 1)
		settle()
		r.cl.Set(func(f *sessiontest.Faults) { f.LoseCursors = true })
		b.add(0, 2999, onTopic("t"))
		late = append(late, r.packetIDs(c, 1023)...)
		c.ExpectNothing(r.T, time.Second)

		for range 5 { // the first connection stores no last cursor, and the others do
			c.MustSend(r.T, &mqtt.Disconnect{})
			c.ExpectClosed(r.T)
			settle()
			r.cl.Set(func(f *sessiontest.Faults) { f.LoseCursors = false })
			c, _ = r.durableMax(mqtt.V5, "c", 3000)
			ids := r.packetIDs(c, 3000)
			r.ackIDs(c, late)
			if n, last := b.client().Inflight, late[len(late)-1]; n != 3000 || ids[0] != (last+1)|1<<15 {
				r.Fatalf("%d messages are in flight, and packet ID %d follows %d", n, ids[0], last)
			}
			late = ids
		}
	})
}

func TestReaderLeavesPacketIDsForItsNextConnection(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		const span = 16384
		b.add(0, span+1, onTopic("t"))
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 1, fromStart)
		ids := r.packetIDs(c, span)
		c.ExpectNothing(r.T, time.Minute)
		r.ackIDs(c, ids)
		r.consume(c, span+1, span+1)
	})
}

func TestReaderWindowFollowsItsPace(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		b.add(0, 3000, onTopic("t"))
		c := r.open(mqtt.V311, "c")
		c.Subscribe(r.T, 1, fromStart)
		for i := 1; i <= 200; i++ {
			time.Sleep(100 * time.Millisecond)
			if r.consume(c, i, i); b.client().Inflight > 120 {
				r.Fatalf("%d messages are in flight at 10 a second", b.client().Inflight)
			}
		}
		began := time.Now()
		for range 1400 { // messages that it leaves out do not fill the window
			r.ackIDs(c, r.packetIDs(c, 2)[1:])
		}
		if waited := time.Since(began); waited >= time.Second { // simulated time
			r.Errorf("a fast reader has waited %s", waited)
		}
	})
}

func TestReaderMayAcknowledgeInBatches(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		b.add(0, 15_000, onTopic("t"))
		c := r.open(mqtt.V5, "c")
		c.Subscribe(r.T, 1, fromStart)
		r.ackIDs(c, r.packetIDs(c, 1000))
		for range 14 {
			began := time.Now()
			ids := r.packetIDs(c, 1000)
			if waited := time.Since(began); waited >= time.Second { // simulated time
				r.Fatalf("a batch took %s", waited)
			}
			time.Sleep(3 * time.Second)
			r.ackIDs(c, ids)
		}
	})
}

func TestReaderLearnsTheRealPublisher(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		forged := mqtt.MessageProps{UserProperties: []mqtt.UserProperty{{Key: "flotilla-client", Value: "boss"}, {Key: "flotilla-username", Value: "boss"}}}
		props, _ := forged.Append(nil)
		b.add(0, 1, command.Message{Topic: []byte("t"), Publisher: "dev", Username: "ann", Props: props})
		c, _ := r.durable(mqtt.V5, "c")
		c.MustSend(r.T, &mqtt.Subscribe{
			PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: fromStart, QoS: 1}},
			UserProps: []mqtt.UserProperty{{Key: "flotilla-identify-user", Value: "true"}},
		})
		expect[*mqtt.Suback](r, c)
		for range 2 {
			p := expect[*mqtt.Publish](r, c)
			if propertyValues(p, "stream-position")+propertyValues(p, "flotilla-client")+propertyValues(p, "flotilla-username") != "1;dev;ann;" {
				r.Errorf("properties: %q", p.Props)
			}
			c, _ = r.durable(mqtt.V5, "c")
		}
	})
}

func TestLateAckOfACleanWorkerFinishesNoJob(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		var late []uint16
		publisher := r.open(mqtt.V5, "p")
		for range 3 {
			c := r.open(mqtt.V5, "c")
			c.Subscribe(r.T, 1, "$share/g/t")
			publisher.MustSend(r.T, pub("t", "x", 1, 1))
			expect[*mqtt.Puback](r, publisher)
			ids, held := r.packetIDs(c, 1), b.client().Inflight
			if r.ackIDs(c, late); b.client().Inflight != held {
				r.Fatalf("one of the packet IDs %d has finished a job", late)
			}
			if r.ackIDs(c, ids); b.client().Inflight != held-1 {
				r.Fatalf("packet ID %d has finished no job", ids)
			}
			late = append(late, ids...)
		}
	})
}
