package session

import (
	"strconv"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func versioned(publisher, topic, value string, version uint64) *command.Message {
	return &command.Message{Publisher: publisher, Topic: []byte(topic), Payload: []byte("<" + value + ">"), Version: version}
}

func TestWeakEntryGivesWayOnlyAfterItHasWaited_I14(t *testing.T) {
	const second = int64(time.Second)
	for _, c := range []struct {
		now  int64
		sent string
	}{{2*second - 1, "123"}, {2 * second, "23"}, {4 * second, "3"}, {3600 * second, "3"}} {
		var w weakEntries
		for i := range int64(3) {
			w.announce(versioned("p", "a", "", uint64(i+1)), i*second/2, 10)
		}
		sent := ""
		for i := range 3 {
			m := versioned("p", "a", "", uint64(i+1))
			if !w.cancels(&Delivery{Msg: *m}, c.now) {
				sent += strconv.Itoa(i + 1)
			}
			w.finished(m, 10)
		}
		if sent != c.sent || w.bySource != nil {
			t.Errorf("after %v the values %s are sent and %d records remain, want %s", time.Duration(c.now), sent, len(w.bySource), c.sent)
		}
	}
}

func TestWeakEntriesUseBoundedMemory(t *testing.T) {
	const limit = 10
	var w weakEntries
	each := func(step func(*command.Message)) {
		for i := range uint64(100) {
			step(versioned("p", strconv.FormatUint(i, 10), "", i+1))
		}
	}
	each(func(m *command.Message) { w.finished(m, limit); w.announce(m, 0, limit) })
	if w.bySource != nil {
		t.Errorf("a client that keeps up has %d records", len(w.bySource))
	}
	each(func(m *command.Message) { w.finished(m, limit) })
	each(func(m *command.Message) { m.Version += 100; w.announce(m, 0, limit) })
	if len(w.bySource) != limit {
		t.Errorf("%d records, want %d", len(w.bySource), limit)
	}
}

func TestNewSubscriptionSkipsWeakEntriesOlderThanItsReplay_I4(t *testing.T) {
	p := newParts(t, mqtt.V5, 10)
	queued, replayed := versioned("p", "a", "old", 1), versioned("p", "a", "new", 2)
	p.scheduler.announce(queued)
	p.scheduler.noteReplayedLocked(&replay{first: true}, replayed)
	if !p.scheduler.retained.covers(queued) {
		t.Error("an older value can follow the retained message")
	}
}

// Ten values are published per second, and the client stays five seconds behind.
func TestClientThatStaysBehindGetsSomeValues_I14(t *testing.T) {
	const step, lag, values = int64(100 * time.Millisecond), 50, 200
	for _, c := range []struct {
		otherEntries bool
		want         int
	}{{true, 9}, {false, 0}} {
		var w weakEntries
		got := 0
		for i := int64(1); i <= lag+values; i++ {
			if w.announce(versioned("p", "a", "", uint64(i)), i*step, 10); i <= lag {
				continue
			}
			if c.otherEntries {
				w.sent(&Delivery{QoS: 1})
			}
			d := &Delivery{Msg: *versioned("p", "a", "", uint64(i-lag)), Weak: true}
			if !w.cancels(d, i*step) {
				w.sent(d)
				got++
			}
			w.finished(&d.Msg, 10)
		}
		if got != c.want {
			t.Errorf("other entries %v: the client got %d values, want %d", c.otherEntries, got, c.want)
		}
	}
}

func TestStarvedSourceSendsOneValueForEachOtherEntry(t *testing.T) {
	p := newParts(t, mqtt.V5, 10)
	w, past := p.scheduler.weakLocked(), p.scheduler.now()-int64(time.Minute)
	old := func(seq uint64, topic string) Delivery {
		return Delivery{Seq: seq, Msg: *versioned("p", topic, "", seq), Weak: true}
	}
	for _, topic := range []string{"a", "b", "c"} {
		w.announce(versioned("p", topic, "", 1), past, 10)
		w.announce(versioned("p", topic, "", 9), past, 10)
		d := old(1, topic)
		w.cancels(&d, past+int64(supersededAfter))
	}
	job := Delivery{Seq: 3, QoS: 1, Msg: *versioned("q", "job", "", 0)}
	p.scheduler.sendPage(&Page{Next: 6, Deliveries: []Delivery{old(2, "a"), job, old(4, "b"), old(5, "c")}}, 0)
	if n := p.report.dropCounts[dropQoS0Slow].Load(); n != 2 {
		t.Errorf("%d values gave way, want all but the one after the job", n)
	}
}
