package session_test

import (
	"context"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

var picture = strings.Repeat("0123456789", 10_000)

// runInput runs a test on a node with memory for one large packet at a time, which must be free in the end.
func runInput(t *testing.T, change func(*session.Config), fn func(*rig, *resource.Input)) {
	t.Helper()
	ledger := resource.NewLedger(1, 0, 0)
	runCfg(t, func(cfg *session.Config) {
		cfg.Ledger, cfg.Spool = ledger, func() (session.Spool, error) { return new(memorySpool), nil }
		if change != nil {
			change(cfg)
		}
	}, func(r *rig) { fn(r, &ledger.Input) })
	if used, waiting := ledger.Input.Used(), ledger.Input.Waiting(); used != 0 || waiting != 0 {
		t.Errorf("%d bytes are reserved and %d packets wait without a connection", used, waiting)
	}
}

// camera connects a client whose socket can hold all its packets.
func (r *rig) camera(id string, keepAlive uint16) *sessiontest.Client {
	c := r.nodes[0].DialPipe(mqtt.V5, 32<<20)
	c.Connect(r.T, &mqtt.Connect{ClientID: id, CleanStart: true, KeepAlive: keepAlive})
	return c
}

// sendHalf sends the first half of a packet, and returns a function that sends the rest.
func (r *rig) sendHalf(c *sessiontest.Client, p mqtt.Packet) (rest func()) {
	packet := encode(r.T, mqtt.V5, p)
	send := func(b []byte) {
		if err := c.SendRaw(b); err != nil {
			r.Fatal(err)
		}
		settle()
	}
	send(packet[:len(packet)/2])
	return func() { send(packet[len(packet)/2:]) }
}

func TestLargePacketWaitsForTheOutcomeOfAnother(t *testing.T) {
	runInput(t, nil, func(r *rig, input *resource.Input) {
		first, second, small := r.camera("first", 0), r.camera("second", 3), r.camera("small", 0)
		r.cl.Set(func(f *sessiontest.Faults) { f.Hold = true })
		first.MustSend(r.T, pub("cam", picture, 1, 1))
		settle()
		second.MustSend(r.T, pub("cam", picture, 1, 1))
		small.MustSend(r.T, pub("cam", picture[:resource.SmallInput-100], 1, 1))
		for range 20 { // far longer than its keep-alive
			expect[*mqtt.Pingresp](r, second)
		}
		if held := len(r.cl.Held()); held != 2 || input.Waiting() != 1 {
			r.Fatalf("%d publishes are in the cluster and %d wait, want 2 and 1", held, input.Waiting())
		}
		r.cl.ReleaseAll()
		for _, c := range []*sessiontest.Client{first, second, small} {
			r.expectPubacks(c, 1, 1)
		}
		if settle(); input.Used() != 0 {
			r.Errorf("idle connections hold %d bytes", input.Used())
		}
		time.Sleep(5 * time.Second)
		second.ExpectClosed(r.T) // its keep-alive applies again
	})
}

func TestSlowSenderGivesWay(t *testing.T) {
	huge := strings.Repeat(picture, 6)
	props, err := (&mqtt.MessageProps{ContentType: picture[:60_000]}).Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, p := range map[string]*mqtt.Publish{
		"medium":     pub("slow", picture[:20_000], 1, 1),
		"large":      pub("slow", picture, 1, 1),
		"spooled":    pub("slow", huge, 1, 1),
		"properties": {Topic: []byte("slow"), Payload: []byte(huge), QoS: 1, PacketID: 1, Props: props},
	} {
		t.Run(name, func(t *testing.T) {
			runInput(t, nil, func(r *rig, _ *resource.Input) {
				sub, slow, fast := r.camera("sub", 0), r.camera("slow", 0), r.camera("fast", 0)
				sub.Subscribe(t, 0, "slow")
				rest := r.sendHalf(slow, p)
				fast.MustSend(t, pub("fast", picture, 1, 1))
				r.expectPubacks(fast, 1, 1)
				rest()
				r.expectPubacks(slow, 1, 1)
				if got := sub.ExpectPublish(t, "slow", string(p.Payload)); string(got.Props) != string(p.Props) {
					t.Error("the properties have changed")
				}
			})
		})
	}
}

func TestLargeConnectReservesItsMemory(t *testing.T) {
	runInput(t, nil, func(r *rig, input *resource.Input) {
		c, other := r.nodes[0].DialPipe(mqtt.V5, 1<<20), r.camera("other", 0)
		rest := r.sendHalf(c, &mqtt.Connect{Version: mqtt.V5, ClientID: "c", Will: &mqtt.Will{Topic: "w", Payload: []byte(picture[:60_000])}})
		if input.Used() < 60_000 {
			r.Errorf("%d bytes are reserved", input.Used())
		}
		other.MustSend(r.T, pub("cam", picture[:60_000], 1, 1))
		r.expectPubacks(other, 1, 1)
		rest()
		ack := expect[*mqtt.Connack](r, c)
		if settle(); ack.Code.Failed() || input.Used() != 0 {
			r.Errorf("got %v, and %d bytes are still reserved", ack.Code, input.Used())
		}
	})
}

func TestStalledSenderWithoutDiskSpaceIsNotAcknowledged(t *testing.T) {
	runInput(t, func(cfg *session.Config) {
		cfg.Spool = func() (session.Spool, error) { return &lostSpool{lost: true}, nil }
	}, func(r *rig, _ *resource.Input) {
		slow, stalled, fast := r.camera("slow", 0), r.camera("stalled", 0), r.camera("fast", 0)
		rest := r.sendHalf(slow, pub("cam", picture, 1, 1))
		time.Sleep(5 * time.Second)
		rest()
		r.expectPubacks(slow, 1, 1)
		rest = r.sendHalf(stalled, pub("cam", picture, 1, 1))
		fast.MustSend(r.T, pub("cam", picture, 1, 1))
		time.Sleep(time.Minute)
		r.expectPubacks(fast, 1, 1)
		rest()
		stalled.ExpectClosed(r.T)
		if n := r.cl.Published(); n != 2 {
			r.Errorf("%d messages are published, want 2", n)
		}
	})
}

func TestRateLimitedPublisherHoldsNoMemory(t *testing.T) {
	runInput(t, func(cfg *session.Config) { cfg.ClientBytes = 1000 }, func(r *rig, input *resource.Input) {
		c := r.camera("c", 0)
		c.MustSend(r.T, pub("cam", picture, 1, 1), pub("cam", picture, 1, 2))
		time.Sleep(time.Minute)
		if n := r.cl.Published(); n != 1 || input.Used() != 0 {
			r.Errorf("%d messages are published, and %d bytes reserved", n, input.Used())
		}
		time.Sleep(time.Minute) // each is charged only once
		r.expectPubacks(c, 1, 2)
	})
}

func TestRateLimitedQoS0PublisherGetsItsPingAnswered(t *testing.T) {
	for name, payload := range map[string]string{"staged": picture, "spooled": strings.Repeat(picture, 6)} {
		t.Run(name, func(t *testing.T) {
			runInput(t, func(cfg *session.Config) { cfg.ClientBytes = float64(len(payload)) / 100 }, func(r *rig, input *resource.Input) {
				sub, c := r.camera("sub", 0), r.camera("c", 5)
				sub.Subscribe(t, 0, "cam")
				c.MustSend(t, pub("cam", payload, 0, 0), pub("cam", payload, 0, 0))
				sub.ExpectPublish(t, "cam", payload)
				for range 12 {
					time.Sleep(5 * time.Second)
					c.MustSend(t, &mqtt.Pingreq{})
					began := time.Now()
					if expect[*mqtt.Pingresp](r, c); time.Since(began) > 2*time.Second {
						t.Fatalf("the PINGRESP came after %v", time.Since(began))
					}
				}
				if n := r.cl.Published(); n != 1 || input.Used() != 0 {
					t.Errorf("%d messages are published, and %d bytes reserved", n, input.Used())
				}
				time.Sleep(40 * time.Second)
				sub.ExpectPublish(t, "cam", payload)
			})
		})
	}
}

func TestPublisherWaitsForTheWatermarkBeforeItReserves(t *testing.T) {
	var short atomic.Bool
	runInput(t, func(cfg *session.Config) {
		cfg.MemoryWait = func() func(context.Context) error {
			return func(ctx context.Context) error {
				for short.Load() && ctx.Err() == nil {
					time.Sleep(time.Second)
				}
				return ctx.Err()
			}
		}
	}, func(r *rig, input *resource.Input) {
		short.Store(true)
		c := r.camera("c", 0)
		c.MustSend(r.T, pub("cam", picture, 1, 1))
		if c.ExpectNothing(r.T, time.Minute); input.Used() != 0 {
			r.Errorf("%d bytes are reserved", input.Used())
		}
		short.Store(false)
		r.expectPubacks(c, 1, 1)
	})
}

func TestPublishersThatWaitForDiskSpaceHoldNoReservation(t *testing.T) {
	var files atomic.Int32
	runInput(t, func(cfg *session.Config) {
		cfg.Spool = func() (session.Spool, error) {
			files.Add(1)
			return new(memorySpool), nil
		}
	}, func(r *rig, _ *resource.Input) {
		const cameras = 40 // more than may wait in memory
		payload, sub, other := strings.Repeat(picture, 5), r.camera("sub", 0), r.camera("other", 0)
		sub.Subscribe(r.T, 1, "full")
		r.fill("full")
		var waiting []*sessiontest.Client
		for i := range cameras {
			waiting = append(waiting, r.camera(sprint(i), 0))
			waiting[i].MustSend(r.T, pub("full", payload, 1, 1))
		}
		settle()
		other.MustSend(r.T, pub("other", picture, 1, 1))
		if r.expectPubacks(other, 1, 1); files.Load() == 0 {
			r.Error("all payloads wait in memory")
		}
		r.fill("")
		for range cameras {
			sub.MustSend(r.T, &mqtt.Puback{PacketID: sub.ExpectPublish(r.T, "full", payload).PacketID})
		}
		for _, c := range waiting {
			r.expectPubacks(c, 1, 1)
		}
	})
}

func TestTakeoverReadsPastAWaitingPacket(t *testing.T) {
	runInput(t, nil, func(r *rig, input *resource.Input) {
		sub, c := r.camera("sub", 0), r.nodes[0].DialPipe(mqtt.V5, 1<<20)
		sub.Subscribe(r.T, 0, "#")
		c.Connect(r.T, &mqtt.Connect{ClientID: "c", CleanStart: true, Will: &mqtt.Will{Topic: "will", Payload: []byte("x")}})
		input.For(len(picture)).Add(1)
		defer input.For(len(picture)).Release(1)
		c.MustSend(r.T, pub("cam", picture, 0, 0), &mqtt.Disconnect{})
		settle()
		key := command.SessionKey{ClientID: "c"}
		info, _ := r.nodes[0].Server.Client(key)
		r.nodes[0].Server.Yield(command.SessionRef{SessionKey: key, Epoch: info.Epoch}, false)
		sub.ExpectNothing(r.T, time.Minute) // the DISCONNECT has cancelled the will
		if _, connected := r.nodes[0].Server.Client(key); connected || input.Waiting() != 0 {
			r.Errorf("connected: %v, waiting packets: %d", connected, input.Waiting())
		}
	})
}

func TestIdleConnectionKeepsNoPacket(t *testing.T) {
	const clients = 50
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for _, limit := range []int64{0, 1} {
		runCfg(t, func(cfg *session.Config) { cfg.Ledger = resource.NewLedger(limit, 0, 0) }, func(r *rig) {
			before := heap()
			for i := range clients {
				c := r.nodes[0].DialPipe(mqtt.V5, 4<<10)
				c.Connect(r.T, &mqtt.Connect{ClientID: sprint(i), CleanStart: true})
				if err := c.SendRaw(encode(r.T, mqtt.V5, pub("cam", strings.Repeat(picture, 4), 1, 1))); err != nil {
					r.Fatal(err)
				}
				r.expectPubacks(c, 1, 1)
			}
			settle()
			if each := (heap() - before) / clients; each > 100_000 {
				r.Errorf("with an input limit of %d, an idle connection keeps %d bytes", limit, each)
			}
		})
	}
}

func TestWaitingQoS0PacketsGetNoUnrequestedPingresp(t *testing.T) {
	runInput(t, func(cfg *session.Config) {
		cfg.MemoryWait = func() func(context.Context) error {
			return func(context.Context) error { time.Sleep(time.Second); return nil }
		}
	}, func(r *rig, _ *resource.Input) {
		c := r.camera("c", 6)
		for range 8 {
			c.MustSend(r.T, pub("cam", picture, 0, 0))
		}
		c.MustSend(r.T, pub("cam", "last", 1, 1))
		r.expectPubacks(c, 1, 1) // and no PINGRESP before it
	})
}

func TestSpooledPayloadArrivesWithoutAReservation(t *testing.T) {
	runInput(t, nil, func(r *rig, input *resource.Input) {
		c := r.camera("c", 0)
		rest := r.sendHalf(c, pub("cam", strings.Repeat(picture, 6), 1, 1))
		if input.Used() != 0 {
			r.Errorf("%d bytes are reserved", input.Used())
		}
		rest()
		r.expectPubacks(c, 1, 1)
	})
}
