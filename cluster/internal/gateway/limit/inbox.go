package limit

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// namedInboxes bounds the inboxes that an alarm names. namedPublishers bounds the refused clients that it
	// names for each inbox.
	namedInboxes    = 5
	namedPublishers = 3
	// refusedFor is how long a refusal keeps the alarm up. refusedMost bounds the inboxes that are
	// remembered.
	refusedFor  = time.Minute
	refusedMost = 100
)

// lookAtInboxes updates two alarms. One is for half-full inboxes in the shards that this node leads. The
// other is for inboxes that have refused a publish on this node.
func (l *Guard) lookAtInboxes(now time.Time) {
	var list []state.Filling
	all := 0
	for _, led := range l.groups.LedShards() {
		some, n := led.State.Filling(namedInboxes)
		list, all = append(list, some...), all+n
	}
	policy := command.OverflowRefuse
	if all > 0 {
		policy = setting.Current(l.groups.View()).InboxOverflow
	}
	l.AlarmRegistry.SetDetail(alarm.InboxFilling, fillingDetail(list, all, policy))
	l.AlarmRegistry.SetDetail(alarm.InboxRefuses, l.refused.detail(now))
}

// fillingDetail names the fullest inboxes, and what becomes of new messages; "" if there is none.
func fillingDetail(list []state.Filling, all int, policy command.Overflow) string {
	slices.SortStableFunc(list, func(a, b state.Filling) int { return b.Percent - a.Percent })
	var out []string
	for len(list) > 0 && len(out) < namedInboxes {
		f, queues := list[0], 1
		list = slices.DeleteFunc(list[1:], func(o state.Filling) bool {
			if f.Partitions == 0 || !o.Share || o.Key != f.Key || o.Dead != f.Dead {
				return false
			}
			f.Messages, f.Bytes, f.Full, queues = f.Messages+o.Messages, f.Bytes+o.Bytes, f.Full || o.Full, queues+1
			return true
		})
		out, all = append(out, fillingSentence(&f, queues, cmp.Or(f.KeptOverflow, policy))), all-queues
	}
	if all > 0 {
		out = append(out, fmt.Sprintf("%d more are at least half full", all))
	}
	return strings.Join(out, "; ")
}

// fillingSentence describes one queue, or the sum of several partitions with the percentage of the fullest.
func fillingSentence(f *state.Filling, partitions int, policy command.Overflow) string {
	what := "the queue of session"
	if f.Share {
		what = "the queue of shared subscription"
	}
	who := ofTenant(f.Key.Tenant)
	if f.Dead {
		what = "the dead-letter queue of shared subscription"
	} else if !f.Connected {
		who += ", which has no connected client,"
	}
	holds := fmt.Sprintf("%d messages, %s", f.Messages, mebibytes(int64(f.Bytes)))
	if f.Partitions > 0 {
		holds += fmt.Sprintf(" in %d of its %d partitions", partitions, f.Partitions)
	}
	then := "its oldest messages are dropped"
	switch {
	case f.Group:
		then = "the consumer group stops reading its stream"
	case policy == command.OverflowEndSession && !f.Share:
		then = "its session is deleted"
	case policy == command.OverflowRefuse:
		then = "QoS 1 and 2 publishes to " + quoted(f.Filters, f.Others > 0) + " are refused for all publishers"
	case f.DeadLetterOverflow:
		then = "its oldest messages become dead letters"
	}
	if f.Full {
		return fmt.Sprintf("%s %q%s is full (%s): %s", what, f.Key.ClientID, who, holds, then)
	}
	return fmt.Sprintf("%s %q%s is %d %% full (%s); when it is full, %s", what, f.Key.ClientID, who, f.Percent, holds, then)
}

// ofTenant follows the name of an inbox, unless that belongs to the default tenant.
func ofTenant(id string) string {
	if id == "" {
		return ""
	}
	return " of tenant " + command.TenantName(id)
}

// quoted lists names, and says that there are others.
func quoted(names []string, others bool) string {
	var out []string
	for _, name := range names {
		out = append(out, fmt.Sprintf("%q", name))
	}
	if others {
		out = append(out, "others")
	}
	if last := len(out) - 1; last > 0 {
		return strings.Join(out[:last], ", ") + " and " + out[last]
	}
	return strings.Join(out, "")
}

// refusals are the publishes that were refused here because an inbox is full.
type refusals struct {
	mu sync.Mutex
	by map[string]*refusedBy // guarded by mu; the key describes the full inbox
}

type refusedBy struct {
	count      int
	publishers []string
	others     bool
	last       time.Time
}

// note takes a refusal down.
func (r *refusals) note(full, publisher string, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	one := r.by[full]
	if one == nil {
		if len(r.by) >= refusedMost {
			return
		}
		if r.by == nil {
			r.by = map[string]*refusedBy{}
		}
		one = new(refusedBy)
		r.by[full] = one
	}
	one.count++
	one.last = now
	switch {
	case slices.Contains(one.publishers, publisher):
	case len(one.publishers) < namedPublishers:
		one.publishers = append(one.publishers, publisher)
	default:
		one.others = true
	}
}

// detail says which inboxes have refused whom; "" if none did lately.
func (r *refusals) detail(now time.Time) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []string
	for _, full := range slices.Sorted(maps.Keys(r.by)) {
		one := r.by[full]
		if now.Sub(one.last) >= refusedFor {
			delete(r.by, full)
			continue
		}
		if len(out) < namedInboxes {
			out = append(out, fmt.Sprintf("%s is full and refuses the publishes of %s (%d so far)", full, quoted(one.publishers, one.others), one.count))
		}
	}
	if more := len(r.by) - len(out); more > 0 {
		out = append(out, fmt.Sprintf("%d more queues refuse publishes", more))
	}
	return strings.Join(out, "; ")
}
