package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/bytesize"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/acl"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// MaxSecretBytes is the longest password that MQTT can carry.
const MaxSecretBytes = math.MaxUint16

// These are the limits of the routes that a plan calls.
const (
	maxNumber                          = 1 << 53
	maxGroups, maxStreams              = 32, 100
	maxHosts, maxRouteKeyLevels        = 16, 16
	minPacketSize                      = 1024
	maxRuleBytes                       = 32 << 10
	maxRules, maxListBytes             = 10_000, 8 << 20
	maxTenantRules, maxTenantListBytes = 1000, 1 << 20
	reservedTenant                     = "other"
)

var hostName = regexp.MustCompile(`^[a-z0-9]([a-z0-9._-]{0,251}[a-z0-9])?$`)

// oneOf accepts an omitted value.
func oneOf(key, value string, words ...string) error {
	if value == "" || slices.Contains(words, value) {
		return nil
	}
	return fmt.Errorf("%s: %q is not one of %s", key, value, strings.Join(words, ", "))
}

func atMost[N int | uint32](what string, n, most N) error {
	if n < 0 || n > most {
		return fmt.Errorf("%s is %d, and the limit is %d", what, n, most)
	}
	return nil
}

func (t *tenant) validate() error {
	o := &t.options
	switch {
	case t.name == reservedTenant:
		return fmt.Errorf("the tenant name %s is reserved", t.name)
	case t.name == command.DefaultTenant && (o.suspended || len(o.hosts) > 0):
		return errors.New("the default tenant cannot have hosts or be suspended")
	case len(o.hosts) > maxHosts:
		return fmt.Errorf("a tenant can have at most %d hosts", maxHosts)
	}
	for _, host := range o.hosts {
		if !hostName.MatchString(host) {
			return fmt.Errorf("%q is not a host name: write it in lower case, without a port or wildcard", host)
		}
	}
	return atMost("route_key_levels", o.routeKeyLevels, maxRouteKeyLevels)
}

func isSize(limit string) bool {
	return strings.HasSuffix(limit, "bytes") || strings.HasSuffix(limit, "size")
}

func parseLimit(key, value string) (uint64, error) {
	_, name, _ := strings.Cut(key, ".")
	per := map[string]string{"messages": "/s", "bytes": "/s", "logins": "/min"}[name]
	n, err := bytesize.Parse(strings.TrimSuffix(value, per))
	switch {
	case !isSize(key) && (err != nil || strings.Contains(value, "iB")):
		return 0, fmt.Errorf("%s: expected an integer such as 100%s, or 0 for no limit", key, per)
	case n > maxNumber:
		return 0, fmt.Errorf("%s is too large: use 0 for no limit", key)
	case key == command.ClientPacketSize.String() && n != 0 && n < minPacketSize:
		return 0, fmt.Errorf("%s must be at least %d bytes", key, minPacketSize)
	}
	return uint64(n), err
}

func (u *user) validate() error {
	return cmp.Or(auth.CheckBuiltinName(u.name), acl.CheckGroups(u.groups), atMost("the number of groups", len(u.groups), maxGroups))
}

func checkFilter(filter string) error {
	first, _, _ := strings.Cut(filter, "/")
	if slices.Contains([]string{"$share", router.QueueShare, "$stream", router.DelayedStream}, first) {
		return fmt.Errorf("the filter cannot start with %s: use a plain topic filter", first)
	}
	if err := cmp.Or(router.CheckFilter(filter, 0, 0), router.UnsupportedFilter(filter)); err != nil {
		return fmt.Errorf("filter %q: %w", filter, err)
	}
	return nil
}

func (s *stream) validate() error {
	return cmp.Or(router.UnstoredSysFilter(s.Filter), router.CheckStreamName(s.Name), checkFilter(s.Filter),
		atMost("partitions", s.Partitions, router.MaxPartitions))
}

func (q *queue) validate() error {
	switch {
	case strings.ContainsAny(q.Name, "/+#"):
		return errors.New("the name of a queue cannot contain /, + or #")
	case q.Stream == "" && q.Filter == "":
		return errors.New("a queue needs a filter or a stream")
	case q.Stream == "" && q.From != "":
		return errors.New("from applies only to a consumer group: name its stream")
	case q.Stream != "" && q.DeadLetterOverflow:
		return errors.New("dead_letter_overflow does not apply to a consumer group: its messages wait in the stream")
	}
	return cmp.Or(checkFilter(cmp.Or(q.Filter, "#")), oneOf("from", q.From, router.OffsetEarliest, router.OffsetLatest),
		oneOf("strategy", q.Strategy, "round_robin", "sticky", "hash_topic"),
		atMost("partitions", q.Partitions, router.MaxPartitions), atMost("prefetch", q.Prefetch, math.MaxUint16))
}

func ruleBytes(r *command.Rule) int { return acl.Size(r) }

func (l *ruleList) checkSize(tenant string) error {
	most, mostBytes := maxTenantRules, maxTenantListBytes
	if tenant == command.DefaultTenant {
		most, mostBytes = maxRules, maxListBytes
	}
	total, largest := 0, 0
	for i := range l.rules {
		n := ruleBytes(&l.rules[i])
		total, largest = total+n, max(largest, n)
	}
	return cmp.Or(atMost("the number of rules", len(l.rules), most), atMost("the size of the ACL", total, mostBytes),
		atMost("the size of a rule", largest, maxRuleBytes))
}

func (l *ruleList) checkOptions() error {
	return cmp.Or(oneOf("default", l.Default, "deny", "allow", "unset"), oneOf("filters", l.Filters, "covered", "any"))
}
