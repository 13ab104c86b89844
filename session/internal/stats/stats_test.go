package stats

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const second = int64(time.Second)

func TestMeterReportsTheCurrentRate(t *testing.T) {
	var m Meter
	for s := range int64(62) {
		m.Pending = 10
		m.Add(s*second+second/2, 300)
	}
	if got, want := m.Read(62*second, time.Hour), (Reading{620, 18600, 10, 300}); got != want {
		t.Errorf("while it sends: %+v, want %+v", got, want)
	}
	if got, want := m.Read(72*second, time.Hour), (Reading{Messages: 620, Bytes: 18600}); got != want {
		t.Errorf("10 s later: %+v, want %+v", got, want)
	}
	young := Meter{Pending: 20}
	young.Add(63*second, 0)
	if got := young.Read(64*second, 2*time.Second).MessageRate; got != 10 {
		t.Errorf("a connection of 2 s with 20 messages has the rate %v", got)
	}
}

func TestAgesFollowAConsumerThatLags(t *testing.T) {
	for _, lag := range []uint64{0, 3, 600} {
		var a Ages
		for s := uint64(1); s < 3000; s++ {
			// One message is sent each second, and acknowledged lag seconds later.
			now, oldest := int64(s)*second, Position{7, s - min(s, lag)}
			a.Observe(now, oldest, Position{7, s})
			want := time.Duration(max(min(s, lag), 1)-1) * time.Second
			if got := a.Oldest(now, oldest); got > want || got < want*9/10 || len(a.marks) > maxMarks {
				t.Fatalf("lag %d at %d s: age %v with %d marks, want %v", lag, s, got, len(a.marks), want)
			}
		}
	}
}

func newTopics() *Topics {
	start := time.Now()
	return NewTopics(func() int64 { return int64(time.Since(start)) })
}

func rateOf(t *Topics, tenant, topic string) float64 {
	for _, r := range t.Rates(tenant) {
		if r.Topic == topic {
			return r.MessageRate
		}
	}
	return 0
}

func TestTopicsFindTheBusyOneInBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topics := newTopics()
		for ms := range 9000 { // 30,000 publishes a second, of which 20,000 have a topic of their own
			for i := range 10 {
				topics.Count("", []byte("hot"), 50)
				topics.Count("", fmt.Appendf(nil, "a/%d/%d", ms, i), 50)
				topics.Count("", fmt.Appendf(nil, "b/%d/%d", ms, i), 50)
			}
			time.Sleep(time.Millisecond)
		}
		if got := rateOf(topics, "", "hot"); math.Abs(got-10_000) > 1500 { // seven standard deviations
			t.Errorf("the estimate is %v, want about 10000", got)
		}
		if n := len(topics.Rates("")); n > 12*samplesPerSecond {
			t.Errorf("%d topics are kept", n)
		}

		// Once the load is gone, the old topics are forgotten and every publish counts.
		time.Sleep(11 * time.Second)
		for range 5 {
			topics.Count("acme", []byte("quiet"), 50)
		}
		if got := rateOf(topics, "acme", "quiet"); got != 1 {
			t.Errorf("5 publishes in 5 s have the rate %v", got)
		}
		if got := topics.Rates(""); len(got) != 0 {
			t.Errorf("the default tenant sees %d topics", len(got))
		}
	})
}

func TestLongTopicsAreCutBetweenCharacters(t *testing.T) {
	topics := NewTopics(func() int64 { return second })
	topics.Count("", []byte("x"+strings.Repeat("ä", 1000)), 1)
	if got := rateOf(topics, "", "x"+strings.Repeat("ä", 255)+"…"); got != 1 {
		t.Errorf("got %v", topics.Rates(""))
	}
}

func BenchmarkTopicsCount(b *testing.B) {
	topics, topic := newTopics(), []byte("plant/7/temperature")
	for b.Loop() {
		topics.Count("", topic, 50)
	}
}
