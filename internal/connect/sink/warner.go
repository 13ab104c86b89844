package sink

import (
	"context"
	"fmt"
)

// Warner is a Sink that can notice a setting of its target that weakens the delivery guarantee.
type Warner interface {
	// OnWarning sets the function that Render, Store and Probe call with each new warning.
	OnWarning(warn func(text string))
}

type adviceKey struct{}

// OnAdvice returns a context in which Advise calls warn.
func OnAdvice(ctx context.Context, warn func(text string)) context.Context {
	return context.WithValue(ctx, adviceKey{}, warn)
}

// Advise lets a probe warn of something that works, but probably not as the user expects.
func Advise(ctx context.Context, format string, args ...any) {
	if warn, ok := ctx.Value(adviceKey{}).(func(string)); ok {
		warn(fmt.Sprintf(format, args...))
	}
}
