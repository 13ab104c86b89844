package trace

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// retainedPage lists messages whose topics are the numbers from 1.
func (r *rig) retainedPage(_ context.Context, q *session.RetainedQuery) (page []Stored, next string, err error) {
	var count int
	if r.set(func() { count = r.retained }); count < 0 {
		return nil, "", errors.New("dial tcp 192.0.2.1:7400: no route to host")
	}
	at, _ := strconv.Atoi(q.After)
	for ; at < count && len(page) < q.Limit; at++ {
		page = append(page, Stored{Message: &command.Message{Topic: []byte(strconv.Itoa(at + 1)), Payload: []byte("kept")}})
	}
	if at < count {
		next = strconv.Itoa(at)
	}
	return page, next, nil
}

func (r *rig) watch(w view.TopicWatch, tenant string) view.TraceStream {
	r.Helper()
	s, err := r.node("n1").WatchTopics(view.WithTenant(r.Context(), tenant), w, tenant)
	if err != nil {
		r.Fatal(err)
	}
	r.streams = append(r.streams, s)
	return s
}

// accept does what the gateway of a node does with a message, and reports whether the node has a watch.
func (r *rig) accept(node, tenant, topic, payload string) bool {
	var watch WatchFn
	if r.set(func() { watch = r.nodes[node].watch }); watch == nil {
		return false
	}
	if accepted := watch(tenant, &command.Message{Topic: []byte(topic), Payload: []byte(payload)}); accepted != nil {
		accepted()
	}
	return true
}

// values reads a watch until it is silent.
func (r *rig) values(s view.TraceStream) (values []view.TopicValue, dropped uint64) {
	for _, rec := range r.read(s) {
		values, dropped = append(values, rec.Values...), dropped+rec.Dropped
	}
	return values, dropped
}

func TestWatchSelectsByTenantAndFilterAndHidesPayloads(t *testing.T) {
	run(t, []string{"n1", "n2"}, func(r *rig) {
		r.retained = 1
		watches := map[string]view.TraceStream{
			"1=kept a/1=on a/1=off b=x": r.watch(view.TopicWatch{Payloads: true}, ""),
			"1= a/1= a/1=":              r.watch(view.TopicWatch{Filter: "a/#"}, ""),
			"1=kept a/1=theirs":         r.watch(view.TopicWatch{Payloads: true}, "acme.1"),
		}
		synctest.Wait()
		r.accept("n2", "", "a/1", "on")
		r.accept("n2", "", "a/1", "off")
		r.accept("n2", "", "b", "x")
		r.accept("n1", "acme.1", "a/1", "theirs")
		for want, s := range watches {
			var got []string
			values, _ := r.values(s)
			for _, v := range values {
				got = append(got, v.Topic+"="+v.Payload+v.PayloadBase64)
			}
			if strings.Join(got, " ") != want {
				t.Errorf("got %q, want %q", got, want)
			}
			s.Close()
		}
		if r.accept("n1", "", "a", "") || r.accept("n2", "", "a", "") {
			t.Error("a node still watches")
		}
	})
}

func TestSlowReaderGetsTheLastValueOfEveryTopic(t *testing.T) {
	run(t, []string{"n1", "n2"}, func(r *rig) {
		s := r.watch(view.TopicWatch{Payloads: true}, "")
		const noisy = 100_000
		for i := range noisy {
			if r.accept("n2", "", "noisy", strconv.Itoa(i)); i == noisy/2 {
				r.accept("n2", "", "quiet", "once")
			}
		}
		values, dropped := r.values(s)
		last, counted := map[string]string{}, uint64(0)
		for _, v := range values {
			last[v.Topic], counted = v.Payload, counted+1+v.Skipped
		}
		if last["noisy"] != "99999" || last["quiet"] != "once" || counted != noisy+1 || dropped > 0 || len(values) > 1000 {
			t.Errorf("%d values stand for %d messages, %d dropped, the last are %v", len(values), counted, dropped, last)
		}
	})
}

func TestSamplerIsBounded(t *testing.T) {
	q, large := newSampler(), strings.Repeat("x", view.TraceMaxPayloadBytes)
	const topics = 50_000
	for i := range topics {
		q.add(sample{topic: strconv.Itoa(i), payload: large, size: len(large)})
	}
	q.add(sample{topic: "0", payload: "new", size: 3, at: time.Unix(2, 0)})
	q.add(sample{topic: "0", payload: "overtaken", size: 9, at: time.Unix(1, 0)})
	if q.bytes > samplerBytes || len(q.queue) < 5000 || len(q.queue)+int(q.dropped) != topics {
		t.Errorf("%d bytes in %d messages, %d dropped", q.bytes, len(q.queue), q.dropped)
	}
	batch, dropped := q.take()
	if v := batch[0].value(true); v.Payload != "new" || v.Skipped != 2 || dropped == 0 {
		t.Errorf("the first is %+v, %d dropped", v, dropped)
	}
	for len(batch) > 0 {
		batch, _ = q.take()
	}
	if q.bytes != 0 || len(q.last) != 0 {
		t.Errorf("an empty sampler has %d bytes and %d topics", q.bytes, len(q.last))
	}
}

func TestSamplingKeepsTheLastRetainedMessage(t *testing.T) {
	q := newSampler()
	for i := range 10 * sampleAfter {
		q.add(sample{topic: "a", payload: strconv.Itoa(i), retain: i%2 == 0})
	}
	if last := q.queue[len(q.queue)-2:]; len(q.queue) != sampleAfter || last[0].payload != "2558" || last[1].payload != "2559" {
		t.Errorf("%d messages wait, the last are %+v and %+v", len(q.queue), last[0], last[1])
	}
}

func TestValueTellsTextFromBinary(t *testing.T) {
	for _, c := range []struct {
		payload string
		size    int
		want    string
	}{
		{"grün", 5, "grün  false"}, {"gr\xc3", 5, "gr  true"}, {"gr\xc3", 3, " Z3LD false"}, {"\xff\x00", 9, " /wA= true"}, {"", 9, "  true"},
	} {
		v := (&sample{payload: c.payload, size: c.size}).value(true)
		if got := fmt.Sprintf("%s %s %t", v.Payload, v.PayloadBase64, v.Truncated); got != c.want {
			t.Errorf("%q of %d bytes: got %q, want %q", c.payload, c.size, got, c.want)
		}
	}
}

func TestWatchesLeaveTheSlotsOfTracesFree(t *testing.T) {
	run(t, []string{"n1"}, func(r *rig) {
		for i, slots := range []int{maxOfTenants, maxTraces - maxOfTenants} { // viewers leave some to operators
			w := view.TopicWatch{Payloads: i == 1}
			for range slots {
				r.watch(w, "")
			}
			if _, err := r.node("n1").WatchTopics(r.Context(), w, ""); !errors.Is(err, view.ErrLimitExceeded) {
				t.Errorf("one watch too many: %v", err)
			}
		}
		if r.tapped("n1") {
			t.Error("a watch taps packets")
		}
		for range maxTraces {
			r.trace(view.TraceQuery{Client: "c"}, "")
		}
	})
}

func TestWatchRetriesAndBoundsTheRetainedMessages(t *testing.T) {
	run(t, []string{"n1"}, func(r *rig) {
		r.retained = -1
		s := r.watch(view.TopicWatch{}, "")
		s.Next(r.Context())
		if got := s.Next(r.Context())[0]; got.Reason != view.RetainedFailed || strings.Contains(got.Message, "192") {
			t.Fatalf("got %+v", got)
		}
		r.set(func() { r.retained = maxRetained + 1 })
		records := r.read(s)
		end, page := records[len(records)-1], records[len(records)-2].Values
		if end.Reason != view.RetainedLimit || page[len(page)-1].Topic != "10000" {
			t.Errorf("the end is %+v after %+v", end, page[len(page)-1])
		}
	})
}
