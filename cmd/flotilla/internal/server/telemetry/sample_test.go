package telemetry

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

func TestTraceparent(t *testing.T) {
	const ids = "-" + exampleTrace + "-" + exampleSpan + "-"
	for _, c := range []struct {
		props []string
		want  string // sampled, unsampled, or none if the ratio decides
	}{
		{[]string{"a", "b", "traceparent", sampledParent}, "sampled"},
		{[]string{"traceparent", "00" + ids + "03"}, "sampled"},
		{[]string{"traceparent", "00" + ids + "00"}, "unsampled"},
		{[]string{"traceparent", "cc" + ids + "01-later"}, "sampled"},
		{[]string{"traceparent", "cc" + ids + "01.later"}, "none"},
		{[]string{"traceparent", sampledParent + "-later"}, "none"},
		{[]string{"traceparent", "ff" + ids + "01"}, "none"},
		{[]string{"traceparent", "00" + ids + "0x"}, "none"},
		{[]string{"traceparent", strings.ToUpper(sampledParent)}, "none"},
		{[]string{"traceparent", sampledParent[:54]}, "none"},
		{[]string{"traceparent", "00-" + strings.Repeat("0", 32) + "-" + exampleSpan + "-01"}, "none"},
		{[]string{"traceparent", "00-" + exampleTrace + "-0000000000000000-01"}, "none"},
		{[]string{"traceparent", sampledParent, "traceparent", sampledParent}, "none"},
		{[]string{"x-traceparent", sampledParent}, "none"},
		{nil, "none"},
	} {
		m := message("a", "x")
		m.Props = props(t, c.props...)
		_, never := sample(m, 0)
		p, always := sample(m, 1)
		if never != (c.want == "sampled") || always != (c.want != "unsampled") || p.traceID.IsValid() == (c.want == "none") {
			t.Errorf("%q: sampled with ratio 0: %v, with 1: %v, parent %v; want %s", c.props, never, always, p, c.want)
		}
	}
}

func TestTracestate(t *testing.T) {
	long := strings.Repeat("x", 200)
	for want, values := range map[string][]string{"a=1,b=2": {"a=1", "", "b=2"}, "": {"a=1", "no pair"}} {
		var pairs []string
		for _, v := range values {
			pairs = append(pairs, "tracestate", v)
		}
		if got := tracestateOf(props(t, pairs...)).String(); got != want {
			t.Errorf("%q gives %q, want %q", values, got, want)
		}
	}
	if got := tracestateOf(props(t, "tracestate", "a="+long+",b="+long+",c="+long)); got.Len() != 0 {
		t.Errorf("a tracestate above the limit has %d members", got.Len())
	}
}

func TestRatio(t *testing.T) {
	m, sampled := message("a", "x"), 0
	for i := range 100_000 {
		m.PublishedAt = 1_700_000_000_000 + int64(i)*1000 // a sensor with a fixed period
		if _, ok := sample(m, 0.01); ok {
			sampled++
		}
	}
	if sampled < 900 || sampled > 1100 {
		t.Errorf("%d of 100,000 messages are sampled with a ratio of 0.01", sampled)
	}
	for _, m := range []*command.Message{{Topic: []byte("a will")}, {Topic: []byte("$SYS/broker/uptime"), PublishedAt: 1}} {
		if _, ok := sample(m, 1); ok {
			t.Errorf("%s is sampled, but has no publish span", m.Topic)
		}
	}
}

// Nodes of different versions must derive the same IDs.
func TestIDsAreStable(t *testing.T) {
	m := &command.Message{Topic: []byte("t"), Payload: []byte("on"), Publisher: "a", PublishedAt: 1_700_000_000_000}
	key := fingerprint("acme", m, parent{})
	got := idsOf("c", key, parent{})
	const want = "e7638e425c05ee2c dcc809d5c90064089f76edc08419a3f6 9a8c108252df3e9b"
	if text := fmt.Sprintf("%x %s %s", envelope(m), got.traceID, got.spanID); text != want {
		t.Errorf("envelope, trace ID and span ID: %s", text)
	}
	if idsOf("another cluster", key, parent{}) == got {
		t.Error("the IDs do not depend on the cluster ID")
	}
}

func TestUnsampledMessagesDoNotAllocate(t *testing.T) {
	f := newFixture(t, 0, 2000)
	for _, p := range [][]byte{nil, props(t, "traceparent", sampledParent[:53]+"00")} {
		m := message("a", "x")
		m.Props = p
		if n := testing.AllocsPerRun(100, func() { f.StartPublish("", m); f.StartDelivery("", m, session.SpanDelivery{}) }); n != 0 {
			t.Errorf("%v allocations with the properties %q", n, p)
		}
	}
}

func TestOnePublisherCannotTakeAllSpans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 1, 400)
		flood := func(publisher func(int) string) (published, delivered int) {
			for i := range 1000 {
				m := message(publisher(i), strconv.Itoa(i))
				if f.publish(m) {
					published++
				}
				for range 20 {
					if span := f.StartDelivery("", m, session.SpanDelivery{}); span != nil {
						span.End(session.DeliverySent, 0)
						delivered++
					}
				}
			}
			return published, delivered
		}
		if p, d := flood(func(int) string { return "noisy" }); p != 10 || d != 10*session.MaxDeliverySpans {
			t.Errorf("one publisher got %d publish spans and %d delivery spans, want 10 and 100", p, d)
		}
		if n := metric(t, f.metrics, "dropped_total", "rate_limit"); n != 990*21 {
			t.Errorf("%d spans count as rate_limit", n)
		}
		if !f.publish(message("quiet", "x")) {
			t.Error("another publisher got no span")
		}
		time.Sleep(time.Second)
		if p, d := flood(strconv.Itoa); p+d != 400 {
			t.Errorf("1,000 publishers got %d spans in one second, want 400", p+d)
		}
	})
}

func TestIdenticalMessagesGetDifferentSpanIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 1, 2000)
		f.publish(message("a", "x"))
		f.publish(message("a", "x"))
		if s := f.take(); len(s) != 2 || s[0].SpanContext().SpanID() == s[1].SpanContext().SpanID() || !s[1].SpanContext().IsValid() {
			t.Errorf("spans: %v", s)
		}
	})
}

func BenchmarkUnsampled(b *testing.B) {
	f, m := newFixture(b, 0, 2000), message("sensor-0042", "x")
	for b.Loop() {
		f.StartPublish("", m)
	}
}
