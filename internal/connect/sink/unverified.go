package sink

import (
	"context"
	"fmt"
)

type reportKey struct{}

// OnUnverified returns a context in which Unverified calls report.
func OnUnverified(ctx context.Context, report func(text string)) context.Context {
	return context.WithValue(ctx, reportKey{}, report)
}

// Unverified tells the user what a probe could not verify, and why. The text follows the words "not verified".
// Only the goroutine of the probe may call it.
func Unverified(ctx context.Context, format string, args ...any) {
	if report, ok := ctx.Value(reportKey{}).(func(string)); ok {
		report(fmt.Sprintf(format, args...))
	}
}
