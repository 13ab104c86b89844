package trace

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

const (
	// maxRetained and maxRetainedBytes bound the retained messages with which a watch begins.
	maxRetained, maxRetainedBytes = 10_000, 8 << 20
	// retainedPage is the number of retained messages in one read.
	retainedPage = 500
	// retainedTimeout bounds one read, and retainedRetry is the pause after one that failed.
	retainedTimeout, retainedRetry = 10 * time.Second, 3 * time.Second
)

// Stored is a retained message, and the time at which it was stored.
type Stored struct {
	Message *command.Message
	At      time.Time
}

// WatchTopics starts a topic watch in the tenant of ctx. In all else it is like OpenTrace.
func (s *Service) WatchTopics(ctx context.Context, w view.TopicWatch, owner string) (view.TraceStream, error) {
	if w.Duration < 0 || w.Duration > view.TraceMaxDuration {
		return nil, fmt.Errorf("%w: a topic watch lasts at most %v", view.ErrInvalid, view.TraceMaxDuration)
	}
	if w.Filter != "" {
		if err := checkFilter(w.Filter); err != nil {
			return nil, err
		}
	}
	sel := selector{Watch: true, Tenant: view.TenantOf(ctx), Owner: owner, Topic: w.Filter}
	if w.Payloads {
		sel.PayloadBytes = view.TraceMaxPayloadBytes
	}
	return s.start(&sel, cmp.Or(w.Duration, view.TraceMaxDuration))
}

// watches are the captures of the topic watches on a node.
type watches []*capture

// observe is the gateway's WatchFn. All watches share one copy of the message.
func (ws watches) observe(tenant string, m *command.Message) (accepted func()) {
	var selecting watches
	payloadBytes := 0
	for _, c := range ws {
		if c.sel.Tenant == tenant && !c.ended.Load() && (c.sel.Topic == "" || router.Matches(c.sel.Topic, m.Topic)) {
			selecting, payloadBytes = append(selecting, c), max(payloadBytes, c.sel.PayloadBytes)
		}
	}
	if selecting == nil {
		return nil
	}
	s := sampleOf(m, selecting[0].clock(), payloadBytes)
	return func() {
		for _, c := range selecting {
			own := s
			if c.sel.PayloadBytes == 0 {
				own.payload = ""
			}
			c.sampler.add(own)
		}
	}
}

// sampleOf copies a message. It has no payload if that is in a file: reading it would block the publisher.
func sampleOf(m *command.Message, at time.Time, payloadBytes int) sample {
	return sample{
		topic: string(m.Topic), client: strings.Clone(m.Publisher), payload: string(m.Payload[:min(len(m.Payload), payloadBytes)]),
		at: at, size: m.PayloadSize(), qos: m.QoS, retain: m.Retain,
	}
}

// refillLocked turns the oldest messages of the sampler into records.
func (c *capture) refillLocked() {
	batch, dropped := c.sampler.take()
	if len(batch) > 0 {
		r := view.TraceRecord{Type: view.TraceMessages, At: c.clock(), Values: make([]view.TopicValue, len(batch))}
		for i, s := range batch {
			r.Values[i] = s.value(c.sel.PayloadBytes > 0)
		}
		c.addLocked(&r)
	}
	if dropped > 0 {
		c.addLocked(&view.TraceRecord{
			Type: view.TraceDropped, At: c.clock(), Dropped: dropped,
			Message: "more topics change than can be read; clients are not affected",
		})
	}
}

// listRetained delivers the first retained messages that a watch selects. It starts after the captures, so a
// change is in the list or arrives live.
func (st *stream) listRetained() {
	q := session.RetainedQuery{Tenant: st.sel.Tenant, Filter: cmp.Or(st.sel.Topic, "#"), MaxBytes: batchBytes}
	end := func(reason, message string) {
		r := st.notice(view.TraceRetainedEnd, st.svc.parts.NodeID, message)
		r.Reason = reason
		st.send(&r)
	}
	for count, size := 0, 0; st.running.Err() == nil; {
		if count >= maxRetained || size >= maxRetainedBytes {
			end(view.RetainedLimit, fmt.Sprintf("only the first %d retained messages are listed", count))
			return
		}
		q.Limit = min(retainedPage, maxRetained-count)
		ctx, cancel := context.WithTimeout(st.running, retainedTimeout)
		page, next, err := st.svc.parts.Retained(ctx, &q)
		cancel()
		if err != nil { // its text may name addresses, which a tenant must not see
			end(view.RetainedFailed, "the retained messages cannot be read at the moment")
			select {
			case <-time.After(retainedRetry):
			case <-st.running.Done():
			}
			continue
		}
		r := st.notice(view.TraceRetained, st.svc.parts.NodeID, "")
		for _, stored := range page {
			s := sampleOf(stored.Message, stored.At, st.sel.PayloadBytes)
			s.retain = true
			r.Values = append(r.Values, s.value(st.sel.PayloadBytes > 0))
			count, size = count+1, size+len(stored.Message.Topic)+len(stored.Message.Payload)
		}
		if len(page) > 0 {
			st.send(&r)
		}
		if q.After = next; next == "" {
			end(view.RetainedComplete, "")
			return
		}
	}
}

// send waits until the reader takes r, or the time is over.
func (st *stream) send(r *view.TraceRecord) {
	if st.running.Err() != nil {
		return
	}
	select {
	case st.batches <- []view.TraceRecord{*r}:
	case <-st.running.Done():
	}
}
