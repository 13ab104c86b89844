package sessiontest

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// ChangeSuspension implements session.Sessions.
func (n *Node) ChangeSuspension(ctx context.Context, ref command.SessionRef, step command.SuspensionStep, filters []string) (subs []command.Subscription, _ error) {
	if step == command.Lapse {
		if _, err := n.Unsubscribe(ctx, ref, filters); err != nil {
			return nil, err
		}
	} else if err := n.ready(ctx); err != nil {
		return nil, err
	}
	n.cl.mu.Lock()
	var wakes []wake
	defer func() { n.cl.mu.Unlock(); n.cl.wakeAll(wakes) }()
	s := n.cl.current(ref)
	if s == nil {
		return nil, session.ErrStale
	}
	for _, f := range filters {
		sub, ok := s.subs[f]
		if !ok {
			continue
		}
		if step == command.Suspend {
			sub.SuspendedAt = cmp.Or(sub.SuspendedAt, time.Now().UnixMilli())
			s.withheld = append(s.withheld, f)
			n.cl.giveBack(s, f, func(e *entry) bool { return !e.received })
		} else {
			sub.SuspendedAt = 0
		}
		s.subs[f], subs = sub, append(subs, sub)
	}
	wakes = n.cl.assign()
	return subs, nil
}

// mayWithhold reports whether an entry matches a filter that has ever been suspended.
func (s *state) mayWithhold(e *entry) bool {
	return e.share == "" && slices.ContainsFunc(s.withheld, func(f string) bool { return router.Matches(f, e.msg.Topic) })
}
