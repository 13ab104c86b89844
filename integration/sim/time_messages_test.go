package sim

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestMessageExpiryCountsAnOutage is I12 for queued and retained messages. The subscribers connect as soon as a
// node accepts them.
func TestMessageExpiryCountsAnOutage(t *testing.T) {
	const outage = 25 * time.Second
	// stop switches nodes off, and meanwhile steps the wall clocks of some nodes.
	stop := func(l lender, down []*machine, stepped ...*machine) {
		l.w.Crash(false, 0, down...)
		for _, m := range stepped {
			m.skew.Add(int64(maxSkew))
		}
		time.Sleep(outage)
		for _, m := range down {
			l.w.Start(m)
		}
	}
	for name, c := range map[string]struct {
		nodes int
		fault func(l lender)
	}{
		"partition":             {3, func(l lender) { l.partition(outage, l.w.nodes...) }},
		"two nodes stop":        {3, func(l lender) { stop(l, l.others(), l.at) }},
		"all nodes stop":        {4, func(l lender) { stop(l, l.w.nodes) }},
		"one clock jumps ahead": {3, func(l lender) { stop(l, l.w.nodes, l.at) }},
		"a single node stops after its clock was set": {1, func(l lender) {
			l.at.skew.Add(int64(maxSkew))
			time.Sleep(time.Second)
			stop(l, l.w.nodes)
		}},
		"all nodes stop after a split": {3, func(l lender) {
			r := &splitRun{World: l.w}
			r.await(r.grow(2), "done")
			stop(l, l.w.nodes)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			lending(t, 88, c.nodes, func(l lender) { l.expireAcross(c.fault) })
		})
	}
}

// expireAcross publishes one message that expires during a fault, and one that outlasts it.
func (l lender) expireAcross(fault func(lender)) {
	const short, long = 15, 300
	time.Sleep(600 * time.Millisecond) // until the nodes of the new cluster have read each other's clocks
	queued, late := l.w.newSubscriber("queued", "e/#", 1), l.w.newSubscriber("late", "e/#", 1)
	late.transient = true
	mc := l.connects(queued.client)
	queued.subscribe(mc, queued.filter, 1)
	queued.goodbye(mc)
	for topic, life := range map[string]uint32{"e/short": short, "e/long": long} {
		p := l.w.newPublisher("p-"+topic, topic, 1, 0)
		p.transient, p.retain, p.lifetimes = true, true, []uint32{life}
		p.visit(after(readyLimit), topic)
	}
	end := time.Now().Add(long * time.Second)
	l.w.during(func() { fault(l) })
	var wg sync.WaitGroup
	for _, s := range []*subscriber{queued, late} {
		wg.Go(func() { l.getsOnly(s, "e/long", end) })
	}
	wg.Wait()
	r, err := l.w.Verdict()
	if r == nil || len(r.Violations) > 0 {
		l.t.Error(err)
	}
}

func (l lender) connects(c *client) (mc *mqttc.Client) {
	l.must(func() (err error) {
		mc, err = c.dial(context.Background(), l.at.id)
		return err
	})
	return mc
}

// getsOnly connects a subscriber, which must receive only one topic, with an interval that expires at end.
func (l lender) getsOnly(s *subscriber, topic string, end time.Time) {
	got, record := make(chan struct{}), s.onPacket
	arrived := sync.OnceFunc(func() { close(got) })
	s.onPacket = func(conn int32, pk mqtt.Packet) {
		if record != nil {
			record(conn, pk)
		}
		if p, ok := pk.(*mqtt.Publish); ok {
			if off := time.Duration(p.Expiry)*time.Second - time.Until(end); string(p.Topic) != topic || off.Abs() > timely {
				l.t.Errorf("I12: %s got %s with %d s left, want only %s with %v", s.name, p.Topic, p.Expiry, topic, time.Until(end))
			}
			arrived()
		}
	}
	mc := l.connects(s.client)
	if s.transient {
		s.subscribe(mc, s.filter, 1)
	}
	select {
	case <-got:
		time.Sleep(time.Second) // for any other message
	case <-after(readyLimit):
		l.t.Errorf("I12: %s did not get %s", s.name, topic)
	}
	s.end(mc)
}
