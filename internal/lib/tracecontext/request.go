package tracecontext

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const (
	// MaxStateBytes is the length of a tracestate that W3C Trace Context asks every participant to support.
	MaxStateBytes = 512
	maxMembers    = 32
	// longMember is the length above which a member is among the first to be removed from a long tracestate.
	longMember = 128
	// knownFlags are the sampled and random flags. Version 00 requires all others to be zero.
	knownFlags = 0x03
)

// member matches a key and a value of printable ASCII characters other than "," and "=".
var member = regexp.MustCompile(`^[a-z0-9][a-z0-9_*/@-]{0,255}=[\x20-\x2b\x2d-\x3c\x3e-\x7e]{1,256}$`)

// Headers collects the trace headers of an HTTP request. The zero value is ready.
type Headers struct{ parents, states []string }

// Add records a header if it belongs to the trace context.
func (h *Headers) Add(name, value string) {
	switch {
	case strings.EqualFold(name, ParentKey):
		h.parents = append(h.parents, value)
	case strings.EqualFold(name, StateKey):
		h.states = append(h.states, value)
	}
}

type propertiesKey struct{}

// Attach returns a context that carries the headers. An invalid or repeated traceparent counts as none, and the
// tracestate is then ignored.
func (h *Headers) Attach(ctx context.Context) context.Context {
	if len(h.parents) != 1 {
		return ctx
	}
	p, ok := ParseParent([]byte(h.parents[0]))
	if !ok {
		return ctx
	}
	// A later version is downgraded.
	properties := map[string]string{ParentKey: fmt.Sprintf("00-%x-%x-%02x", p.TraceID, p.SpanID, p.Flags&knownFlags)}
	if state := joinState(h.states); state != "" {
		properties[StateKey] = state
	}
	return context.WithValue(ctx, propertiesKey{}, properties)
}

// joinState combines tracestate headers, and removes whole members until the result fits MaxStateBytes. It
// returns "" if the headers are invalid.
func joinState(headers []string) string {
	var members []string
	for m := range strings.SplitSeq(strings.Join(headers, ","), ",") {
		if m = strings.Trim(m, " \t"); m == "" {
			continue
		}
		if len(members) == maxMembers || !member.MatchString(m) {
			return ""
		}
		members = append(members, m)
	}
	seen := map[string]bool{}
	members = slices.DeleteFunc(members, func(m string) bool { // the first member with a key is the newest
		key, _, _ := strings.Cut(m, "=")
		repeated := seen[key]
		seen[key] = true
		return repeated
	})
	for _, longerThan := range []int{longMember, 0} {
		for i := len(members) - 1; i >= 0 && len(strings.Join(members, ",")) > MaxStateBytes; i-- {
			if len(members[i]) > longerThan {
				members = slices.Delete(members, i, i+1)
			}
		}
	}
	return strings.Join(members, ",")
}

// Inject returns a copy of a message's user properties with the trace context of ctx added. It returns false if
// ctx has no trace context, or if the message has any part of one.
func Inject(ctx context.Context, user map[string]string) (map[string]string, bool) {
	properties, ok := ctx.Value(propertiesKey{}).(map[string]string)
	_, hasParent := user[ParentKey]
	_, hasState := user[StateKey]
	if !ok || hasParent || hasState {
		return nil, false
	}
	properties = maps.Clone(properties)
	maps.Copy(properties, user)
	return properties, true
}
