package partial

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// membersNamed is how many members a message names.
const membersNamed = 5

// awaitsMembers reports whether a shared subscription that is not declared gets a member from the backup. Its keep time
// could otherwise end before the restore has reached that session.
func (r *run) awaitsMembers(ctx context.Context, key string, e *view.ImportQueue) (bool, error) {
	if !e.Undeclared || len(r.members[key]) == 0 {
		return false, nil
	}
	if r.NewTenant {
		return true, nil
	}
	out, err := r.ask(ctx, r.source("queue", key), true, view.ImportEntry{Queue: e})
	if err != nil || !outcomeOf(&out.Results[0]).exists() {
		return false, err
	}
	for _, m := range r.members[key] {
		if r.lostUser(m.username) {
			continue
		}
		session := &view.ImportSession{ClientID: m.clientID, Username: m.username, ExpiryS: 1}
		out, err := r.ask(ctx, r.sessionSource(m.shard), true, view.ImportEntry{Number: m.number, Session: session})
		if err != nil || outcomeOf(&out.Results[0]) == Restored {
			return err == nil, err
		}
	}
	return false, nil
}

// membersStayAway explains why a shared subscription that exists only with members cannot be restored.
func (r *run) membersStayAway(key string) error {
	var names []string
	for _, m := range r.members[key][:min(len(r.members[key]), membersNamed)] {
		names = append(names, m.clientID)
	}
	return fmt.Errorf("it needs one of its %d members, such as %.200q, but each has a newer session, has lost its user, or was "+
		"handled by an earlier run: remove a newer session, or pass a new --label", len(r.members[key]), names)
}

// noteJoins takes the subscriptions of a restored session.
func (r *run) noteJoins(subs []view.NewSubscription) {
	for i := range subs {
		if _, awaited := r.joined[subs[i].Filter]; awaited {
			r.joined[subs[i].Filter] = true
		}
	}
}

// checkMembers names the shared subscriptions that have waited for their members in vain.
func (r *run) checkMembers(context.Context) error {
	for _, key := range slices.Sorted(maps.Keys(r.joined)) {
		if !r.joined[key] && !r.DryRun {
			r.Stranded = append(r.Stranded, r.queueLabel(r.queues[key])+
				" has none of its members: it keeps its messages for the next subscriber, until you remove it")
		}
	}
	return nil
}
