package rule

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

// Arrival replaces a part of a result that says only when the message arrived.
type Arrival struct{}

// MaskArrival returns a result of Eval in the form that all deliveries of the message share. If the ID has no time,
// time is that of the delivery, so Arrival replaces it and whatever is computed from it alone.
func (v *Value) MaskArrival(in *Input, result any) any {
	if _, fixed := message.TimeOf(in.ID); fixed {
		return result
	}
	return v.mask(in.Time, result, true)
}

// mask handles the whole result of v, or a part of the result of its expression. Such a part may be a constant.
func (v *Value) mask(arrived time.Time, result any, whole bool) any {
	if !v.Uses("time") {
		return result
	}
	source := v
	switch result := result.(type) {
	case map[string]any:
		masked := make(map[string]any, len(result))
		for name, member := range result {
			if v.members != nil {
				source = v.members[name]
			}
			masked[name] = source.mask(arrived, member, source != v)
		}
		return masked
	case []any:
		masked := make([]any, len(result))
		for i, item := range result {
			if v.items != nil {
				source = v.items[i]
			}
			masked[i] = source.mask(arrived, item, source != v)
		}
		return masked
	}
	if at, ok := result.(time.Time); ok && at.Equal(arrived) || whole && !v.usesContent() {
		return Arrival{}
	}
	return result
}
