package session_test

import (
	"bytes"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func (r *rig) fill(topic string) { r.cl.Set(func(f *sessiontest.Faults) { f.FullTopic = topic }) }

func (r *rig) expectPubacks(c *sessiontest.Client, from, to uint16) {
	r.Helper()
	for pid := from; pid <= to; pid++ {
		if ack := expect[*mqtt.Puback](r, c); ack.PacketID != pid || ack.Code.Failed() {
			r.Fatalf("got %+v, want the PUBACK of %d", ack, pid)
		}
	}
}

func TestPublishWaitsForDiskSpace(t *testing.T) {
	versions(t, func(t *testing.T, v mqtt.Version) {
		run(t, func(r *rig) {
			sub, c := r.open(v, "sub"), r.dial(v)
			sub.Subscribe(t, 0, "#")
			c.Connect(t, &mqtt.Connect{ClientID: "pub", CleanStart: true, KeepAlive: 10})
			r.fill("full")
			again := pub("full", "1", 1, 1)
			again.Dup = true
			c.MustSend(t, pub("full", "1", 1, 1), pub("other", "2", 1, 2), pub("full", "3", 0, 0), again, pub("live", "4", 0, 0))
			sub.ExpectPublish(t, "live", "4")
			for range 10 {
				c.ExpectNothing(t, 10*time.Second)
				c.MustSend(t, &mqtt.Pingreq{})
				expect[*mqtt.Pingresp](r, c)
			}
			sub.ExpectNothing(t, time.Second)
			r.fill("")
			r.expectPubacks(c, 1, 2)
			sub.ExpectPublish(t, "full", "1")
			sub.ExpectPublish(t, "other", "2")
			sub.ExpectPublish(t, "full", "3")
			c.ExpectNothing(t, 2*time.Second)
			c.MustSend(t, pub("full", "5", 1, 3))
			r.expectPubacks(c, 3, 3)
		})
	})
}

func TestWaitingPublisherDrainsItsQueue(t *testing.T) {
	run(t, func(r *rig) {
		c, _ := r.durableMax(mqtt.V5, "both", 1)
		c.Subscribe(t, 1, "jobs")
		r.fill("full")
		c.MustSend(t, pub("full", "x", 1, 1))
		other := r.open(mqtt.V5, "other")
		for i := range 5 {
			other.MustSend(t, pub("jobs", sprint(i), 1, uint16(i+1)))
			c.MustSend(t, &mqtt.Puback{PacketID: c.ExpectPublish(t, "jobs", sprint(i)).PacketID})
		}
	})
}

func TestSilentWaitingPublisherTimesOut(t *testing.T) {
	run(t, func(r *rig) {
		c := r.dial(mqtt.V5)
		c.Connect(t, &mqtt.Connect{ClientID: "pub", CleanStart: true, KeepAlive: 10})
		r.fill("full")
		c.MustSend(t, pub("full", "x", 1, 1))
		c.ExpectNothing(t, 14*time.Second)
		c.ExpectClosed(t)
	})
}

// The reader has stopped, but still sees all that the client sends.
func TestSilentPublisherTimesOutWithAFullWaitingList(t *testing.T) {
	run(t, func(r *rig) {
		c := r.dial(mqtt.V5)
		c.Connect(t, &mqtt.Connect{ClientID: "pub", CleanStart: true, KeepAlive: 10})
		r.fill("full")
		for pid := range uint16(64) { // the last one exceeds the limit of the list
			c.MustSend(t, pub("full", strings.Repeat("x", 64<<10), 1, pid+1))
		}
		for range 5 {
			c.ExpectNothing(t, 10*time.Second)
			c.MustSend(t, &mqtt.Pingreq{})
			expect[*mqtt.Pingresp](r, c)
		}
		c.ExpectNothing(t, 14*time.Second)
		if time.Sleep(3 * time.Second); r.nodes[0].Server.Stats().Connections != 0 {
			t.Error("the keep-alive has not closed the connection")
		}
	})
}

// A client without a window sends more than the node sets aside. Its pings are stuck in the socket.
func TestWaitingPublishesAreBounded(t *testing.T) {
	const count, size = 200, 60 << 10
	for _, leaves := range []bool{false, true} {
		run(t, func(r *rig) {
			c := r.dial(mqtt.V311)
			c.Connect(t, &mqtt.Connect{ClientID: "pub", CleanStart: true, KeepAlive: 9})
			r.fill("full")
			var sent atomic.Int32
			go func() {
				for i := range count {
					if c.Send(pub("full", strings.Repeat("x", size), 1, uint16(i+1))) != nil {
						return
					}
					sent.Add(1)
				}
			}()
			for range 20 {
				expect[*mqtt.Pingresp](r, c)
			}
			if bytes := sent.Load() * size; bytes < 3<<20 || bytes > 6<<20 {
				t.Errorf("the node has read %d bytes", bytes)
			}
			if leaves {
				c.Close()
				if time.Sleep(time.Minute); r.nodes[0].Server.Stats().Connections != 0 {
					t.Error("the node has not noticed that the client is gone")
				}
				return
			}
			r.fill("")
			r.expectPubacks(c, 1, count)
		})
	}
}

func TestAnswerPassesWaitingPublishes(t *testing.T) {
	run(t, func(r *rig) {
		c := r.open(mqtt.V5, "worker")
		c.Subscribe(t, 1, "$share/g/t")
		r.cl.Publish(command.Message{Topic: []byte("t"), Payload: []byte("x"), QoS: 1, Job: true, Explicit: true})
		job := c.ExpectPublish(t, "t", "x")
		topic := strings.TrimSuffix(propertyValues(job, terms.Answer), ";")
		r.fill("full")
		c.MustSend(t, &mqtt.Puback{PacketID: job.PacketID}, pub("full", "y", 1, 1), pub(topic, "release", 1, 2))
		c.ExpectPublish(t, "t", "x")
		c.ExpectNothing(t, 5*time.Second)
		r.fill("")
		r.expectPubacks(c, 1, 2)
	})
}

func TestWaitingRetransmissionIsNotPublishedAgain(t *testing.T) {
	run(t, func(r *rig) {
		sub := r.open(mqtt.V311, "sub")
		sub.Subscribe(t, 0, "full")
		c, _ := r.durable(mqtt.V311, "pub")
		p := pub("full", "once", 2, 7)
		c.MustSend(t, p)
		expect[*mqtt.Pubrec](r, c)
		sub.ExpectPublish(t, "full", "once")
		r.fill("full")
		p.Dup = true
		c.MustSend(t, pub("full", "waits", 1, 8), p, &mqtt.Pubrel{PacketID: 7})
		expect[*mqtt.Pubcomp](r, c)
		r.fill("")
		sub.ExpectPublish(t, "full", "waits")
		sub.ExpectNothing(t, 5*time.Second)
	})
}

func TestCommittedRetransmissionNeedsNoSpace(t *testing.T) {
	for _, reconnects := range []bool{false, true} {
		run(t, func(r *rig) {
			c, _ := r.durable(mqtt.V5, "pub")
			p := pub("full", "once", 2, 7)
			c.MustSend(t, p)
			expect[*mqtt.Pubrec](r, c)
			if r.fill("full"); reconnects {
				c.Close()
				c, _ = r.durable(mqtt.V5, "pub")
			}
			p.Dup = true
			c.MustSend(t, p)
			if ack := expect[*mqtt.Pubrec](r, c); ack.Code.Failed() {
				r.Errorf("got %+v", ack)
			}
			c.MustSend(t, pub("full", "another message with the same packet ID", 2, 7))
			c.ExpectNothing(r.T, time.Minute)
		})
	}
}

func TestDeniedPublishNeedsNoSpace(t *testing.T) {
	for _, followsWaiting := range []bool{false, true} {
		run(t, func(r *rig) {
			c := r.open(mqtt.V5, "pub")
			r.changeRights(fewer{prefix: "no"})
			if followsWaiting {
				r.fill("full")
				c.MustSend(t, pub("full", "x", 1, 1))
				settle()
			}
			r.fill("no")
			c.MustSend(t, pub("no", "x", 1, 2), pub("other", "x", 1, 3))
			if followsWaiting {
				r.expectPubacks(c, 1, 1)
			}
			if ack := expect[*mqtt.Puback](r, c); ack.Code != mqtt.NotAuthorized {
				r.Errorf("got %+v", ack)
			}
			r.expectPubacks(c, 3, 3)
		})
	}
}

type memorySpool struct{ bytes.Buffer }

func (s *memorySpool) ReadAt(p []byte, off int64) (int, error) {
	return bytes.NewReader(s.Bytes()).ReadAt(p, off)
}

// The rate limit makes the release read ahead, in the middle of a payload that looks like PINGREQ packets.
func TestReleaseDoesNotTakeAPayloadForPackets(t *testing.T) {
	runCfg(t, func(cfg *session.Config) {
		cfg.ClientMessages = 1
		cfg.Spool = func() (session.Spool, error) { return new(memorySpool), nil }
	}, func(r *rig) {
		c := r.dial(mqtt.V311)
		c.Connect(t, &mqtt.Connect{ClientID: "pub", CleanStart: true, KeepAlive: 60})
		r.fill("full")
		for pid := range uint16(5) {
			c.MustSend(t, pub("full", "x", 1, pid+1))
		}
		packet, err := mqtt.Append(nil, mqtt.V311, pub("large", strings.Repeat("\xc0\x00", command.LargePayload), 1, 6))
		if err != nil {
			r.Fatal(err)
		}
		write := func(b []byte) {
			if err := c.SendRaw(b); err != nil {
				r.Error(err)
			}
		}
		last := len(packet) - 20
		write(packet[:last])
		r.fill("")
		time.Sleep(1500 * time.Millisecond)
		write(packet[last:])
		c.MustSend(t, &mqtt.Pingreq{})
		pings := 0
		for acks := 0; acks < 6; {
			if _, isPing := c.MustRecv(r.T).(*mqtt.Pingresp); isPing {
				pings++
			} else {
				acks++
			}
		}
		if c.ExpectNothing(r.T, time.Second); pings != 1 {
			r.Errorf("got %d PINGRESP packets for one PINGREQ", pings)
		}
	})
}

type lostSpool struct {
	memorySpool
	lost bool
}

func (s *lostSpool) Lost() bool { return s.lost }
func (s *lostSpool) ReadAt(p []byte, off int64) (int, error) {
	if s.lost {
		return 0, errors.New("lost")
	}
	return s.memorySpool.ReadAt(p, off)
}

// Closing the connection at once would make the client upload the payload again and again.
func TestResentPayloadWaitsForTemporarySpace(t *testing.T) {
	var lost atomic.Bool
	runCfg(t, func(cfg *session.Config) {
		cfg.Spool = func() (session.Spool, error) { return &lostSpool{lost: lost.Load()}, nil }
	}, func(r *rig) {
		c, _ := r.durable(mqtt.V5, "pub")
		p := pub("full", strings.Repeat("x", 2*command.LargePayload), 2, 7)
		c.MustSend(t, p)
		expect[*mqtt.Pubrec](r, c)
		c.Close()
		r.fill("full")
		lost.Store(true)
		c, _ = r.durable(mqtt.V5, "pub")
		p.Dup = true
		c.MustSend(t, p)
		c.ExpectNothing(r.T, 5*time.Second)
	})
}
