package telemetry

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"math/rand/v2"

	"github.com/cespare/xxhash/v2"
	"go.opentelemetry.io/otel/trace"

	"github.com/flotilla-mqtt/flotilla/internal/lib/tracecontext"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Every node must compute the same results from a message, also during a rolling upgrade.
// TestIDsAreStable has an example.

const (
	traceparentKey, tracestateKey = tracecontext.ParentKey, tracecontext.StateKey
	maxTracestateBytes            = tracecontext.MaxStateBytes
	// maxHashedPayload is smaller than the payloads that a node keeps in files.
	maxHashedPayload = 64 << 10
)

// parent is the trace context that a publisher has sent. The zero value means none.
type parent struct {
	ids
	flags trace.TraceFlags
}

// context returns a context whose remote parent is the given span. It has the publisher's flags and tracestate,
// if the publisher has sent a traceparent.
func (p parent) context(span ids, props []byte) context.Context {
	c := trace.SpanContextConfig{TraceID: span.traceID, SpanID: span.spanID, TraceFlags: p.flags | trace.FlagsSampled}
	if p.traceID.IsValid() {
		c.TraceState = tracestateOf(props)
	}
	if !span.traceID.IsValid() {
		return context.Background()
	}
	return trace.ContextWithRemoteSpanContext(context.Background(), trace.NewSpanContext(c))
}

// parentOf returns the context in the properties of a message. An invalid or repeated traceparent counts as
// none. The SDK's propagator is not used, because it allocates for every message.
func parentOf(props []byte) (p parent, ok bool) {
	if !bytes.Contains(props, []byte(traceparentKey)) {
		return parent{}, false
	}
	var value []byte
	count := 0
	_ = mqtt.ReadProps(props, func(p mqtt.Property) bool { // they were checked when they were published
		if p.ID == mqtt.PropUser && string(p.Key) == traceparentKey {
			value = p.Value
			count++
		}
		return count < 2
	})
	if count != 1 {
		return parent{}, false
	}
	return parseTraceparent(value)
}

func parseTraceparent(v []byte) (parent, bool) {
	p, ok := tracecontext.ParseParent(v)
	flags := trace.TraceFlags(p.Flags) & (trace.FlagsSampled | trace.FlagsRandom)
	return parent{ids{traceID: p.TraceID, spanID: p.SpanID}, flags}, ok
}

// tracestateOf joins the tracestate properties of a message. It ignores them if they are invalid or too long.
func tracestateOf(props []byte) trace.TraceState {
	var joined []byte
	_ = mqtt.ReadProps(props, func(p mqtt.Property) bool {
		if p.ID == mqtt.PropUser && string(p.Key) == tracestateKey && len(p.Value) > 0 {
			joined = append(append(joined, ','), p.Value...)
		}
		return len(joined) <= 1+maxTracestateBytes
	})
	if len(joined) == 0 || len(joined) > 1+maxTracestateBytes {
		return trace.TraceState{}
	}
	state, _ := trace.ParseTraceState(string(joined[1:])) // empty after an error
	return state
}

// sample reports whether a message is traced. It runs for every message and delivery, and does not allocate.
func sample(m *command.Message, ratio float64) (p parent, sampled bool) {
	if m.PublishedAt == 0 {
		return parent{}, false // a will, which has no publish span
	}
	if p, ok := parentOf(m.Props); ok {
		return p, p.flags.IsSampled()
	}
	return parent{}, float64(envelope(m)>>11) < ratio*(1<<53) && !session.BrokerTopic(m.Topic)
}

// envelope hashes who published a message, where and when.
func envelope(m *command.Message) uint64 {
	return mix(mix(xxhash.Sum64(m.Topic), xxhash.Sum64String(m.Publisher)), uint64(m.PublishedAt))
}

// fingerprint identifies a sampled message by the fields that reach every node unchanged.
func fingerprint(tenant string, m *command.Message, p parent) uint64 {
	size := payloadSize(m)
	h := mix(mix(envelope(m), xxhash.Sum64String(tenant)), uint64(size))
	h = mix(mix(h, xxhash.Sum64(p.traceID[:])), binary.BigEndian.Uint64(p.spanID[:]))
	if size <= maxHashedPayload {
		h = mix(h, xxhash.Sum64(m.Payload))
	}
	return h
}

func payloadSize(m *command.Message) int { return len(m.Payload) + int(m.Body.Size) }

// mix combines a hash with a number, using the finalizer of SplitMix64.
func mix(h, n uint64) uint64 {
	h += n * 0x9e3779b97f4a7c15
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}

// ids identify a span.
type ids struct {
	traceID trace.TraceID
	spanID  trace.SpanID
}

// idsOf derives the IDs of a message's publish span. The cluster ID is the key, so that a reader of spans cannot
// test guesses of the payload against them.
func idsOf(clusterID string, fingerprint uint64, p parent) (out ids) {
	mac := hmac.New(sha256.New, []byte(clusterID))
	_, _ = mac.Write(binary.BigEndian.AppendUint64(nil, fingerprint)) // a hash never fails
	sum := mac.Sum(nil)
	copy(out.spanID[:], sum)
	if out.traceID = p.traceID; !out.traceID.IsValid() {
		copy(out.traceID[:], sum[len(out.spanID):])
	}
	return out
}

type idsKey struct{}

// idGenerator gives a span the IDs in its context, or else a random span ID. Only a publish span can be the root
// of a trace, and its context always has IDs.
type idGenerator struct{}

func (g idGenerator) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	given, _ := ctx.Value(idsKey{}).(ids)
	return given.traceID, g.NewSpanID(ctx, given.traceID)
}

func (idGenerator) NewSpanID(ctx context.Context, _ trace.TraceID) trace.SpanID {
	given, _ := ctx.Value(idsKey{}).(ids)
	for !given.spanID.IsValid() {
		binary.BigEndian.PutUint64(given.spanID[:], rand.Uint64())
	}
	return given.spanID
}
