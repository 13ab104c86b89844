package rule

import (
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

// Expression returns the text of a value that is one expression, without its =. Otherwise it is empty.
func (v *Value) Expression() string {
	if v == nil || v.code == nil {
		return ""
	}
	return v.code.source
}

// Example returns a typical result, if that can be known without a message: for a constant, for an expression
// of id, time, qos and retain, and for any expression that gives a time.
func (v *Value) Example() (example any, known bool) {
	midnight := time.Date(2026, time.July, 1, 0, 0, 0, 0, time.UTC)
	if v.usesContent() {
		if v.code != nil && v.code.isTime {
			return midnight, true // the precision is unknown, and this time needs none
		}
		return nil, false
	}
	m := &message.Message{QoS: 1}
	m.SetID(message.FixedID(midnight.Add(12*time.Hour+34*time.Minute+56789*time.Millisecond), "", 0))
	example, err := v.Eval(NewInput(m, FormatJSON))
	return example, err == nil
}

// ExampleMayDiffer reports whether publishers can make the results unlike the Example, as with IDs of their own.
func (v *Value) ExampleMayDiffer() bool {
	return slices.ContainsFunc([]string{"id", "qos", "retain"}, v.Uses)
}

// usesContent reports whether the value depends on what a publisher has sent, or on who the publisher is.
func (v *Value) usesContent() bool {
	chosen := []string{"topic", "levels", "payload", "client", "user", "username", "properties", "item", "index"}
	return slices.ContainsFunc(chosen, v.Uses)
}
