package session_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func (r *rig) trafficOf(id string) session.Traffic {
	r.Helper()
	settle()
	info, ok := r.nodes[0].Server.Client(command.SessionKey{ClientID: id})
	if !ok {
		r.Fatalf("%s is not connected", id)
	}
	return *info.Traffic
}

func (r *rig) wantSlowConsumer(id string, slow bool) {
	r.Helper()
	if got, count := r.trafficOf(id), r.nodes[0].Server.Stats().SlowConsumers; got.Slow != slow || (count == 1) != slow || count > 1 {
		r.Fatalf("slow is %v at the age %v, and the gauge is %d; want %v", got.Slow, got.OldestUnacked, count, slow)
	}
	if n := r.nodes[0].Server.Stats().Slow; n != 0 {
		r.Fatalf("flotilla_slow_clients is %d, although no queue exceeds its limit", n)
	}
}

func TestTrafficOfEachClientIsCounted(t *testing.T) {
	run(t, func(r *rig) {
		clean, p := r.open(mqtt.V311, "clean"), r.open(mqtt.V311, "p")
		persistent, _ := r.durable(mqtt.V311, "persistent")
		clean.Subscribe(r.T, 1, "t")
		persistent.Subscribe(r.T, 1, "t")
		before := map[string]session.Traffic{"p": r.trafficOf("p"), "clean": r.trafficOf("clean"), "persistent": r.trafficOf("persistent")}
		p.MustSend(r.T, pub("t", "x", 0, 0), pub("t", "x", 1, 1), pub("$SYS/x", "", 0, 0)) // 6, 8 and 10 bytes
		for id, c := range map[string]*sessiontest.Client{"clean": clean, "persistent": persistent} {
			expect[*mqtt.Publish](r, c)
			expect[*mqtt.Publish](r, c)
			if got := r.trafficOf(id); got.MessagesOut != 2 || got.BytesOut != before[id].BytesOut+14 || got.MessagesIn != 0 {
				r.Errorf("%s: %+v", id, got)
			}
		}
		got := r.trafficOf("p")
		if got.MessagesIn != 3 || got.BytesIn != before["p"].BytesIn+24 || got.Denied != 1 || got.MessagesInRate != 3 {
			r.Errorf("publisher: %+v", got)
		}
		if got := r.nodes[0].Server.TopicRates(""); len(got) != 1 || got[0] != (session.TopicRate{Topic: "t", MessageRate: 2, ByteRate: 14}) {
			r.Errorf("topics: %+v", got)
		}
		time.Sleep(10 * time.Second)
		if got := r.trafficOf("p"); got.MessagesIn != 3 || got.MessagesInRate != 0 {
			r.Errorf("publisher, 10 s later: %+v", got)
		}
	})
}

// A client that leaves one message unacknowledged is slow, even if it acknowledges all later ones.
func TestAStuckConsumerIsSlow(t *testing.T) {
	versions(t, func(t *testing.T, v mqtt.Version) {
		for _, filter := range []string{"t", "$share/g/t"} {
			for _, clean := range []bool{true, false} {
				t.Run(fmt.Sprint(filter, " clean=", clean), func(t *testing.T) {
					run(t, func(r *rig) { stuckConsumer(r, v, filter, clean) })
				})
			}
		}
	})
}

func stuckConsumer(r *rig, v mqtt.Version, filter string, clean bool) {
	s, p := r.dial(v), r.open(mqtt.V5, "p")
	connect := &mqtt.Connect{ClientID: "s", CleanStart: clean}
	if !clean {
		connect.HasSessionExpiry, connect.SessionExpiry = v == mqtt.V5, expiry(v)
	}
	s.Connect(r.T, connect)
	s.Subscribe(r.T, 1, filter)
	deliver := func() *mqtt.Puback {
		p.MustSend(r.T, pub("t", "x", 1, 1))
		expect[*mqtt.Puback](r, p)
		return &mqtt.Puback{PacketID: expect[*mqtt.Publish](r, s).PacketID}
	}
	first := deliver()
	for range 29 {
		time.Sleep(time.Second)
		s.MustSend(r.T, deliver())
	}
	r.wantSlowConsumer("s", false)
	time.Sleep(3 * time.Second)
	r.wantSlowConsumer("s", true)
	if got := r.trafficOf("s").OldestUnacked; got < 31*time.Second || got > 32*time.Second {
		r.Errorf("the age is %v after 32 s", got)
	}

	deliver() // from now on the oldest
	s.MustSend(r.T, first)
	time.Sleep(2 * time.Second)
	r.wantSlowConsumer("s", false)

	limits := r.nodes[0].Server.Limits()
	limits.SlowAfter = 2 * time.Second
	r.nodes[0].Server.SetLimits(limits)
	time.Sleep(2 * time.Second)
	r.wantSlowConsumer("s", true) // rig.stop checks that the gauge returns to 0
}

// A client with a window of one never holds a message for long, but those behind it grow old.
func TestAConsumerThatFallsBehindIsSlow(t *testing.T) {
	for _, clean := range []bool{true, false} {
		run(t, func(r *rig) {
			s, p := r.dial(mqtt.V5), r.open(mqtt.V5, "p")
			connect := &mqtt.Connect{ClientID: "s", CleanStart: clean, ReceiveMaximum: 1}
			if !clean {
				connect.HasSessionExpiry, connect.SessionExpiry = true, 3600
			}
			s.Connect(r.T, connect)
			s.Subscribe(r.T, 1, "t")
			for range 60 {
				p.MustSend(r.T, pub("t", "x", 1, 1))
				expect[*mqtt.Puback](r, p)
			}
			for i := range 60 {
				m := expect[*mqtt.Publish](r, s)
				time.Sleep(777 * time.Millisecond)
				if i == 20 || i == 50 {
					r.wantSlowConsumer("s", i == 50)
				}
				s.MustSend(r.T, &mqtt.Puback{PacketID: m.PacketID})
			}
			time.Sleep(2 * time.Second)
			r.wantSlowConsumer("s", false)
		})
	}
}

func TestTimeOfflineDoesNotMakeAConsumerSlow(t *testing.T) {
	run(t, func(r *rig) {
		s, _ := r.durableMax(mqtt.V5, "s", 1)
		s.Subscribe(r.T, 1, "t")
		s.Close()
		settle()
		p := r.open(mqtt.V5, "p")
		for range 10 {
			p.MustSend(r.T, pub("t", "x", 1, 1))
			expect[*mqtt.Puback](r, p)
		}
		time.Sleep(10 * time.Minute)
		s, _ = r.durableMax(mqtt.V5, "s", 1)
		for range 8 {
			m := expect[*mqtt.Publish](r, s)
			time.Sleep(777 * time.Millisecond)
			r.wantSlowConsumer("s", false)
			s.MustSend(r.T, &mqtt.Puback{PacketID: m.PacketID})
		}
	})
}
