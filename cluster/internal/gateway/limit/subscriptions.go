package limit

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// sharesOfFilter bounds the shares of one filter, and shareNames bounds the bytes of their names. Each change
// sends all shares of the filter to every gateway as one record. The record must fit into a frame, or the
// shard could answer no more subscriptions. Concurrent subscriptions can exceed the bound by a few hundred
// shares. Names are long only if mqtt.max_topic_bytes allows it. Each partition counts as a share.
const (
	sharesOfFilter = 500
	shareNames     = 1 << 20
)

// AdmitShares refuses subscriptions that would take a filter beyond sharesOfFilter or shareNames.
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
		// Joining an existing share is always allowed.
		if names[name] {
			continue
		}
		count := subs[i].Terms.Partitions
		for index := range max(1, count) {
			names[router.Partition{Index: index, Count: count}.Key(name)] = true
		}
		if len(names) > sharesOfFilter || nameBytes(names) > shareNames {
			return session.ErrRefused(mqtt.QuotaExceeded, "the filter has too many shared subscriptions")
		}
	}
	return nil
}

// AdmitStream is AdmitShares and AdmitPatterns for a new stream.
func (l *Guard) AdmitStream(tenant, filter string, partitions int) error {
	if len(l.routes.Table.Shares(tenant, filter))+partitions > sharesOfFilter {
		return session.ErrRefused(mqtt.QuotaExceeded, fmt.Sprintf(
			"the streams and shared subscriptions of one filter can have at most %d partitions", sharesOfFilter))
	}
	return l.AdmitPatterns(tenant, []command.Subscription{{Filter: filter}})
}

func nameBytes(names map[string]bool) (sum int) {
	for name := range names {
		sum += len(name)
	}
	return sum
}

// patternsOfTenant is how many patterns of + the filters of a tenant may have. A topic matches at most one
// filter of each pattern, so the number bounds the processor time of a publish. A pattern costs some 0.7 µs
// in every replica, because the machines match again. Real applications use some dozens; eight levels allow
// 510.
const patternsOfTenant = 1024

// AdmitPatterns refuses subscriptions that would take a tenant beyond patternsOfTenant. Concurrent
// subscriptions can exceed the bound. A tenant that already has more patterns keeps them.
func (l *Guard) AdmitPatterns(tenant string, subs []command.Subscription) error {
	filters := make([]string, len(subs))
	for i := range subs {
		if _, inner, _, err := router.SplitShare(subs[i].Filter); err == nil {
			filters[i] = inner
		}
	}
	if all, fresh := l.routes.Table.PatternsWith(tenant, filters); fresh > 0 && all > patternsOfTenant {
		return session.ErrRefused(mqtt.QuotaExceeded, fmt.Sprintf("the filters of all clients would have %d different patterns of + wildcards, but the limit is %d", all, patternsOfTenant))
	}
	return nil
}
