package gateway

import (
	"context"
	"strings"

	"github.com/flotilla-mqtt/flotilla/session"
)

// findsBridges reports whether a filter may match the state of a bridge. These states are the only messages
// below $SYS that clients publish and shards retain.
func findsBridges(filter string) bool {
	levels := strings.Split(filter, "/")
	for i, want := range strings.Split(strings.TrimSuffix(session.BridgeStates, "/"), "/") {
		switch {
		case i == len(levels):
			return false
		case levels[i] == "#":
			return true
		case levels[i] != "+" && levels[i] != want:
			return false
		}
	}
	return len(levels) > 3
}

// sysRetained returns a page of retained messages below $SYS. The broker's own values come first, because
// they need no wait. The states of bridges follow, whatever the order of the topics.
func (gw *Gateway) sysRetained(ctx context.Context, q session.RetainedQuery) (session.RetainedPage, error) {
	if !strings.HasPrefix(q.After, session.BridgeStates) {
		msgs, next := gw.sysValues(q.Filter, q.After, q.Limit)
		if next == "" && findsBridges(q.Filter) {
			next = session.BridgeStates
		}
		return session.RetainedPage{Msgs: msgs, Next: next, Horizon: q.Horizon}, nil
	}
	return gw.retainedPage(ctx, q)
}

// isSysFilter tells whether a filter asks for topics of the broker. One that
// begins with a wildcard never does (v5:MQTT-4.7.2-1).
func isSysFilter(filter string) bool {
	return filter == "$SYS" || strings.HasPrefix(filter, "$SYS/")
}
