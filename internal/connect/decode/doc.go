// Package decode turns compressed and binary payloads into the values that rules work with: nil, bool, int,
// float64, json.Number, string, []byte, time.Time, []any and map[string]any.
//
// Payloads are untrusted. Every decoder bounds the nesting depth and the number of values, and its error names
// the field or the limit. The package knows no rules, sources or targets, and starts no goroutine that outlives
// a call. Only Sparkplug has state.
package decode
