package session_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// factList has one line for each thing that a client or an operator can observe.
type factList []string

func (f *factList) addf(format string, args ...any) { *f = append(*f, fmt.Sprintf(format, args...)) }

// tableRig is a node with all reporting turned on. It collects the facts about the one message on its topic.
type tableRig struct {
	*rig
	topic    string
	cfg      session.Config
	server   *session.Server
	acl      reloadedACL
	stream   *streamRig // nil unless the case reads a stream
	registry *prometheus.Registry
	journal  *journal.Journal
	baseline map[string]float64

	mu    sync.Mutex
	facts factList
}

// runTableCase runs body as a subtest in simulated time.
func runTableCase(t *testing.T, name, topic string, change func(*session.Config), body func(*tableRig)) {
	t.Run(name, func(t *testing.T) {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			r := &tableRig{topic: topic, registry: prometheus.NewRegistry(), journal: journal.Open(journal.Config{Dir: dir})}
			defer r.journal.Close()
			r.rig = &rig{T: t, cl: sessiontest.New(), reg: r.registry}
			r.server = r.node(func(c *session.Config) {
				c.Recorder, c.Spans, c.Authorizer = recording.New(r.journal), r, &r.acl
				if change != nil {
					change(c)
				}
				r.cfg = *c
			}).Server
			defer r.stop()
			body(r)
		})
	})
}

func (r *tableRig) notef(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.facts.addf(format, args...)
}

// begin ends the setup: counters and the live trace count from here.
func (r *tableRig) begin() {
	settle()
	r.baseline = r.counters()
	r.server.SetTap(r)
}

// counters returns the metrics about messages, and the counters of the client if it is connected.
func (r *tableRig) counters() map[string]float64 {
	families, err := r.registry.Gather()
	if err != nil {
		r.Fatal(err)
	}
	out := make(map[string]float64)
	for _, f := range families {
		name := strings.TrimSuffix(strings.TrimPrefix(f.GetName(), "flotilla_"), "_total")
		for _, m := range f.GetMetric() {
			switch name {
			case "delivery_duration_seconds":
				out["metric "+name] = float64(m.GetHistogram().GetSampleCount())
			case "publish_received", "publish_refused", "publish_delivered", "messages_dropped", "acl_denied",
				"connections_closed", "packets_sent":
				if label := m.GetLabel()[0].GetValue(); name != "packets_sent" || label == "publish" {
					out["metric "+name+"{"+label+"}"] = m.GetCounter().GetValue()
				}
			}
		}
	}
	r.server.EachClient("", func(c session.ClientInfo) bool {
		out["client in"], out["client out"] = float64(c.Traffic.MessagesIn), float64(c.Traffic.MessagesOut)
		out["client denied"] = float64(c.Traffic.Denied)
		for reason, n := range c.Dropped {
			out["client dropped{"+reason+"}"] = float64(n)
		}
		return true
	})
	return out
}

// describePacket returns the fields of a packet that the tables compare, or "" if they ignore it.
func describePacket(p mqtt.Packet) string {
	switch p := p.(type) {
	case *mqtt.Publish:
		return fmt.Sprintf("PUBLISH %s qos=%d retain=%t dup=%t size=%d expiry=%d ids=%v",
			p.Topic, p.QoS, p.Retain, p.Dup, len(p.Payload), p.Expiry, p.SubscriptionIDs)
	case *mqtt.Puback:
		return fmt.Sprintf("PUBACK %#x", byte(p.Code))
	case *mqtt.Pubrec:
		return fmt.Sprintf("PUBREC %#x", byte(p.Code))
	case *mqtt.Disconnect:
		return fmt.Sprintf("DISCONNECT %#x", byte(p.Code))
	}
	return ""
}

// addPacket expects a packet both at the client and in the live trace.
func (f *factList) addPacket(p mqtt.Packet) {
	f.addf("packet %s", describePacket(p))
	f.addf("trace %s", describePacket(p))
}

// receiveAll notes and acknowledges packets until the connection is idle or closed.
func (r *tableRig) receiveAll(c *sessiontest.Client) {
	for {
		p, err := c.RecvWithin(2 * time.Second)
		if errors.Is(err, io.EOF) {
			r.notef("connection closed")
			c.Close()
		}
		if err != nil {
			return
		}
		if text := describePacket(p); text != "" {
			r.notef("packet %s", text)
		}
		r.acknowledge(c, p)
	}
}

func (r *tableRig) acknowledge(c *sessiontest.Client, p mqtt.Packet) {
	switch p := p.(type) {
	case *mqtt.Pubrel:
		c.MustSend(r.T, &mqtt.Pubcomp{PacketID: p.PacketID})
	case *mqtt.Publish:
		switch p.QoS {
		case 1:
			c.MustSend(r.T, &mqtt.Puback{PacketID: p.PacketID})
		case 2:
			c.MustSend(r.T, &mqtt.Pubrec{PacketID: p.PacketID})
		}
	}
}

// Observe implements session.PacketTap.
func (r *tableRig) Observe(e session.TapEvent) {
	p := e.Packet
	switch e.Type {
	case mqtt.TypePublish:
		p = &e.Publish
	case mqtt.TypePuback:
		p = &e.Ack
	case mqtt.TypePubrec:
		p = (*mqtt.Pubrec)(&e.Ack)
	}
	if text := describePacket(p); e.Out && text != "" {
		r.notef("trace %s", text)
	}
}

// StartPublish implements session.SpanRecorder.
func (r *tableRig) StartPublish(_ string, m *command.Message) session.PublishSpan {
	if string(m.Topic) != r.topic {
		return nil
	}
	r.notef("span publish client=%q qos=%d", m.Publisher, m.QoS)
	return notedPublishSpan{r}
}

// StartDelivery implements session.SpanRecorder.
func (r *tableRig) StartDelivery(_ string, m *command.Message, d session.SpanDelivery) session.DeliverySpan {
	if string(m.Topic) != r.topic {
		return nil
	}
	r.notef("span delivery client=%q qos=%d retain=%t", d.ClientID, d.QoS, d.Retain)
	return notedDeliverySpan{r}
}

type notedPublishSpan struct{ r *tableRig }

func (notedPublishSpan) Routed() {}

func (s notedPublishSpan) End(o *session.Outcome) {
	switch {
	case o == nil:
		s.r.notef("span end without an outcome")
	case o.Err != nil:
		s.r.notef("span end with an error")
	default:
		s.r.notef("span end %#x", byte(o.Code))
	}
}

type notedDeliverySpan struct{ r *tableRig }

func (s notedDeliverySpan) End(how session.DeliveryEnd, _ mqtt.ReasonCode) {
	s.r.notef("span end %s", how)
}

// addRecord adds the fields of a journal record that the tables compare.
func (f *factList) addRecord(rec *journal.Record) {
	text := fmt.Sprintf("journal %s client=%q reason=%q code=%#x retain=%t",
		rec.Kind, rec.Client, rec.Reason, rec.Code, rec.Flags&journal.Retain != 0)
	if rec.Kind != journal.Dropped && rec.Kind != journal.Expired {
		text += fmt.Sprintf(" qos=%d", rec.QoS)
	}
	*f = append(*f, text)
}

// check fails unless the observed facts are exactly those in want, in any order. Facts in optional may occur too.
func (r *tableRig) check(want factList, optional ...string) {
	r.Helper()
	settle()
	r.mu.Lock()
	got := slices.Clone(r.facts)
	r.mu.Unlock()
	for name, n := range r.counters() {
		if n != r.baseline[name] {
			got.addf("%s %+g", name, n-r.baseline[name])
		}
	}
	r.cfg.Recorder.Flush()
	page, err := r.journal.Query(r.Context(), journal.Query{Kinds: journal.MessageKinds | journal.KindsOf(journal.Denied)})
	if err != nil {
		r.Fatal(err)
	}
	for i := range page.Records {
		if rec := &page.Records[i]; rec.Topic == r.topic && rec.Kind != journal.Matched { // that one is about no copy
			got.addRecord(rec)
		}
	}
	for _, fact := range want {
		if i := slices.Index(got, fact); i >= 0 {
			got = slices.Delete(got, i, i+1)
		} else {
			r.Errorf("missing:    %s", fact)
		}
	}
	for _, fact := range got {
		if !slices.Contains(optional, fact) {
			r.Errorf("unexpected: %s", fact)
		}
	}
}
