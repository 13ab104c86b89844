package setting

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// LeasePrefix begins the keys of the lease settings, and of the records that the control leader keeps beside
// them. All of them describe the running cluster, so a restore leaves them alone.
const LeasePrefix = "lease."

// The control leader's records. Operators do not see them. See cluster/internal/control/DESIGN.md.
const (
	// KeyLostBound and KeyRoutingBound hold the longest lease of each kind that a gateway may have.
	KeyLostBound    = LeasePrefix + "bound.lost_after_ms"
	KeyRoutingBound = LeasePrefix + "bound.routing_ms"
	// floorPrefix is followed by a shard, a dot and a node. The value is an incarnation and a log index.
	floorPrefix = LeasePrefix + "floor."
)

// BackfillPrefix begins the keys of the records of cluster/internal/control/backfill.
const BackfillPrefix = "backfill."

// Internal reports whether a key is a record of the cluster rather than a setting.
func Internal(key string) bool {
	return strings.HasPrefix(key, FormedPrefix) || strings.HasPrefix(key, floorPrefix) || key == KeyPromotions ||
		key == KeyLostBound || key == KeyRoutingBound || key == keyHeldLevel || strings.HasPrefix(key, BackfillPrefix)
}

// LeaseRouting returns how long a routing lease lasts.
func LeaseRouting(c *local.Config, v *state.ControlView) time.Duration {
	return min(millisOf(v, KeyLeaseRouting, c.Lease.RoutingLength()), LeaseLength(c, v))
}

// LeaseBound returns the bound with the given key. Until a leader has stored one, it is the lease.lost_after
// with which the cluster was bootstrapped.
func LeaseBound(c *local.Config, v *state.ControlView, key string) time.Duration {
	first := LeaseLength(c, v)
	if _, changed := v.Settings[FormedPrefix+KeyLeaseLost]; changed {
		first = millisOf(v, FormedPrefix+KeyLeaseLost, c.Lease.LostAfter)
	}
	return millisOf(v, key, first)
}

// CheckLeases returns a view.Refusal if changes would leave the lease settings inconsistent. changes has the
// new stored values by key.
func CheckLeases(c *local.Config, v *state.ControlView, changes map[string]string) error {
	if changes[KeyLeaseLost]+changes[KeyLeaseRenew]+changes[KeyLeaseRouting] == "" {
		return nil
	}
	after := &state.ControlView{Settings: maps.Clone(v.Settings)}
	maps.Copy(after.Settings, changes)
	leases := local.LeaseConfig{
		Renew: LeaseRenew(c, after), LostAfter: LeaseLength(c, after),
		Routing: millisOf(after, KeyLeaseRouting, c.Lease.RoutingLength()),
	}
	if problems := leases.Problems(c.Raft.Heartbeat); len(problems) > 0 {
		return view.Refuse(view.CodeInvalid, "%s", strings.Join(problems, "; "))
	}
	return nil
}

// Floor says that a process may route only with a table that has the routes of Shard up to Index.
type Floor struct {
	Node        string
	Incarnation uint64
	Shard       uint32
	Index       uint64
}

// Setting returns the record of a floor.
func (f *Floor) Setting() command.Setting {
	return command.Setting{
		Key:   fmt.Sprintf("%s%d.%s", floorPrefix, f.Shard, f.Node),
		Value: fmt.Sprintf("%d %d", f.Incarnation, f.Index),
	}
}

// Floors returns the floors of all nodes, in no particular order.
func Floors(v *state.ControlView) []Floor {
	var floors []Floor
	for key, value := range v.Settings {
		rest, ok := strings.CutPrefix(key, floorPrefix)
		if !ok {
			continue
		}
		shard, node, _ := strings.Cut(rest, ".")
		incarnation, index, _ := strings.Cut(value, " ")
		floors = append(floors, Floor{Node: node, Incarnation: number(incarnation), Shard: uint32(number(shard)), Index: number(index)})
	}
	return floors
}

// number parses a number that a control leader has written.
func number(s string) uint64 {
	n, _ := strconv.ParseUint(s, 10, 64)
	return n
}

// The range of the lease settings, in milliseconds.
const (
	minRoutingMS = uint64(local.MinRoutingLease / time.Millisecond)
	maxLeaseMS   = uint64(time.Hour / time.Millisecond)
)

// parseMillis parses a duration that is stored in milliseconds.
func parseMillis(s string) (uint64, error) {
	t, err := parseTime(s)
	if err == nil && t%time.Millisecond != 0 {
		err = fmt.Errorf("%q is not a whole number of milliseconds", s)
	}
	return uint64(t / time.Millisecond), err
}
