package command

import "strings"

// FullQueues lists the filters of queues that refuse publishes. It consists of pairs of a tenant and a filter, each
// followed by a zero byte, which neither can contain.
type FullQueues string

// FullQueue returns a list with one filter. Lists can be concatenated.
func FullQueue(tenant, filter string) FullQueues {
	return FullQueues(tenant + "\x00" + filter + "\x00")
}

// ByTenant returns the filters of each tenant, in the order of the list.
func (q FullQueues) ByTenant() map[string][]string {
	if q == "" {
		return nil
	}
	filters := map[string][]string{}
	for parts := strings.Split(string(q), "\x00"); len(parts) > 2; parts = parts[2:] {
		filters[parts[0]] = append(filters[parts[0]], parts[1])
	}
	return filters
}

// AppendTickWith is AppendTickAt with Tick.Full in field 50.
func AppendTickWith(dst []byte, at int64, full FullQueues) []byte {
	dst, mark := begin(dst, KindTick)
	dst = putUint(putUint(dst, 1, TickRules), 2, uint64(at))
	return closeAt(putString(dst, 50, string(full)), mark)
}
