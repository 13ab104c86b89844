package limit

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// sharesOfFilter is how many shares a filter may have. They travel to every gateway as one record, with each change of one of them:
// 4,000 with long names were more than a frame, and no subscription of that shard would ever have been answered again.
// Subscriptions that are on their way at the same time can exceed it by a few hundred. shareNames bounds the bytes of their names, which are
// long only where mqtt.max_topic_bytes is.
const (
	sharesOfFilter = 500
	shareNames     = 1 << 20
)

// AdmitShares refuses subscriptions that would give a filter more shares than that.
func (l *Guard) AdmitShares(tenant string, subs []command.Subscription) error {
	filters := map[string]map[string]bool{} // names by plain filter
	for i := range subs {
		name, filter, shared, err := router.SplitShare(subs[i].Filter)
		if err != nil || !shared {
			continue
		}
		names := filters[filter]
		if names == nil {
			names = l.routes.Table.Shares(tenant, filter)
			filters[filter] = names
		}
		if !names[name] && (len(names) >= sharesOfFilter || nameBytes(names)+len(name) > shareNames) { // who joins one adds none
			return session.ErrRefused(mqtt.QuotaExceeded, "the filter has too many shares")
		}
		names[name] = true
	}
	return nil
}

func nameBytes(names map[string]bool) (sum int) {
	for name := range names {
		sum += len(name)
	}
	return sum
}

// patternsOfTenant is how many patterns of + the filters of a tenant may have. A topic matches one filter of
// each at most, so they bound the processor time of a publish: some 0.7 µs each, in every replica, because
// the machines match again. What people write has some dozens; all patterns of eight levels are 510.
const patternsOfTenant = 1024

// AdmitPatterns refuses subscriptions that would add more patterns than that. Subscriptions that are on their
// way at the same time can exceed it, as with shares, and a tenant that had more before keeps them.
func (l *Guard) AdmitPatterns(tenant string, subs []command.Subscription) error {
	filters := make([]string, len(subs))
	for i := range subs {
		if _, inner, _, err := router.SplitShare(subs[i].Filter); err == nil {
			filters[i] = inner
		}
	}
	if all, fresh := l.routes.Table.PatternsWith(tenant, filters); fresh > 0 && all > patternsOfTenant {
		return session.ErrRefused(mqtt.QuotaExceeded, fmt.Sprintf("the filters of all clients would have + in %d different sets of places, %d are allowed", all, patternsOfTenant))
	}
	return nil
}
