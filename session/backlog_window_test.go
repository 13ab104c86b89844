package session_test

import (
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// returnToBacklog connects a client whose session has n queued messages.
func (r *rig) returnToBacklog(v mqtt.Version, receiveMax uint16, n int) *sessiontest.Client {
	r.Helper()
	c, _ := r.durable(v, "c")
	c.Subscribe(r.T, 1, "t")
	c.Close()
	settle()
	for range n {
		r.arrive("t", false)
	}
	c, _ = r.durableMax(v, "c", receiveMax)
	return c
}

func TestAnswersDoNotWaitBehindABacklog(t *testing.T) {
	versions(t, func(t *testing.T, v mqtt.Version) {
		run(t, func(r *rig) {
			c := r.returnToBacklog(v, 0, 2000)
			for range 5 { // at the start, and after the window has settled
				c.MustSend(r.T, pub("results", "x", 1, 1))
				for asked, answered := time.Now(), false; !answered; {
					switch p, err := c.RecvWithin(time.Millisecond); p := p.(type) {
					case *mqtt.Publish:
						time.Sleep(100 * time.Millisecond)
						c.MustSend(r.T, &mqtt.Puback{PacketID: p.PacketID})
					case *mqtt.Puback:
						answered = true
					default:
						r.Fatalf("the client has run out of messages: %v, %v", p, err)
					}
					if waited := time.Since(asked); waited > 7*time.Second {
						r.Fatalf("no PUBACK after %s", waited)
					}
				}
				settle()
			}
		})
	})
}

func TestWindowOutgrowsALongRoundTrip(t *testing.T) {
	for _, roundTrip := range []time.Duration{50 * time.Millisecond, 600 * time.Millisecond} {
		run(t, func(r *rig) {
			c, got := r.returnToBacklog(mqtt.V311, 0, 2200), 0
			for range 8 { // how often the pump runs between the acknowledgements decides whether it takes four
				var ids []uint16
				for p, err := c.RecvWithin(time.Millisecond); err == nil; p, err = c.RecvWithin(time.Millisecond) {
					ids = append(ids, p.(*mqtt.Publish).PacketID)
				}
				got += len(ids)
				time.Sleep(roundTrip)
				r.ackIDs(c, ids)
			}
			if got != 2200 {
				r.Errorf("eight round trips of %s have carried %d messages", roundTrip, got)
			}
		})
	}
}

func TestOnlyTheFirstBatchWaitsForTheWindow(t *testing.T) {
	for receiveMax, first := range map[uint16]time.Duration{0: 1100 * time.Millisecond, 1000: time.Millisecond} {
		run(t, func(r *rig) {
			c, limit := r.returnToBacklog(mqtt.V5, receiveMax, 4000), first
			for batch := range 4 {
				began := time.Now()
				ids := r.packetIDs(c, 1000)
				if waited := time.Since(began); waited > limit {
					r.Fatalf("Receive Maximum %d: batch %d took %s", receiveMax, batch, waited)
				}
				time.Sleep(10 * time.Second)
				r.ackIDs(c, ids)
				limit = time.Millisecond
			}
		})
	}
}

func TestSlowlyAcknowledgedBatchKeepsItsWindow(t *testing.T) {
	run(t, func(r *rig) {
		c := r.returnToBacklog(mqtt.V311, 0, 3000)
		for batch := range 3 {
			began := time.Now()
			ids := r.packetIDs(c, 1000)
			if waited := time.Since(began); batch > 0 && waited > time.Millisecond {
				r.Fatalf("batch %d took %s", batch, waited)
			}
			for some := range slices.Chunk(ids, 100) {
				time.Sleep(time.Second)
				r.ackIDs(c, some)
			}
		}
	})
}
