package connecttest

import (
	"context"
	"regexp"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// Probe fails the test unless the report of a probe matches a pattern. The report begins with "ok", or with the
// Class of the error and its text. A line for each warning and each unverified part follows.
func Probe(t testing.TB, probe func(context.Context) error, pattern string) {
	t.Helper()
	result, notes := "ok", ""
	ctx := sink.OnUnverified(t.Context(), func(text string) { notes += "\nnot verified: " + text })
	if err := probe(sink.OnAdvice(ctx, func(text string) { notes += "\nwarning: " + text })); err != nil {
		result = Class(err) + ": " + err.Error()
	}
	if !regexp.MustCompile("(?s)^" + pattern).MatchString(result + notes) {
		t.Errorf("want %s, got %s%s", pattern, result, notes)
	}
}
