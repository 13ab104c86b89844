package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// clockSkew is the difference above which a clock counts as wrong. A right clock seems off only by the travel
// time of the answer.
const clockSkew = 5 * time.Second

// NodeChecks reports faults that an operator should mend, even if the node may still serve clients. No check
// waits for another node.
func (mo *Monitor) NodeChecks() []view.Check {
	return []view.Check{mo.diskCheck(), clockCheck(mo.sys.Clocks()), mo.peersCheck(), mo.majorityCheck()}
}

func (mo *Monitor) diskCheck() view.Check {
	if err := mo.Failure(); err != nil {
		return check("disk", false, err.Error())
	}
	if active := mo.AlarmRegistry.Active(alarm.DiskLow, alarm.DiskSlow, alarm.DiskStalled); len(active) > 0 {
		return check("disk", false, active[0].Detail)
	}
	return check("disk", true, "")
}

// clockCheck fails if this node's clock differs from the clocks of most other nodes. The differences come
// from the samples for $SYS.
func clockCheck(behind map[string]time.Duration) view.Check {
	var off []string
	for _, id := range slices.Sorted(maps.Keys(behind)) {
		if d := behind[id]; d.Abs() > clockSkew {
			off = append(off, fmt.Sprintf("%s from %s", d.Round(time.Second), id))
		}
	}
	return check("clock", 2*len(off) <= len(behind), "this node's clock differs from most other nodes: "+strings.Join(off, ", "))
}

func (mo *Monitor) peersCheck() view.Check {
	if end := mo.member.Port.CertificateExpiry(); !end.IsZero() && time.Now().After(end) {
		return check("peers", false, "the node certificate or its CA has expired")
	}
	for _, s := range mo.Fitness().OwnSymptoms() {
		if s.Peer != "" {
			return check("peers", false, s.Detail)
		}
	}
	v := mo.groups.View()
	var gone []string
	for _, id := range slices.Sorted(maps.Keys(v.Nodes)) {
		if command.Ephemeral(id) {
			continue
		}
		if rec := v.Nodes[id]; id != mo.NodeID && rec.State != command.NodeRemoved && !(rec.Up && mo.peers.Links.Up(id)) {
			gone = append(gone, id)
		}
	}
	return check("peers", len(gone) == 0, "no connection to "+strings.Join(gone, ", "))
}

// majorityCheck looks at the control group, by the lease, and at the shards that have a replica here.
func (mo *Monitor) majorityCheck() view.Check {
	if stuck := mo.stuckGroups(); len(stuck) > 0 {
		return check("majority", false, stuck[0].Detail)
	}
	var lost []string
	if !mo.lease.Held() {
		lost = append(lost, "0")
	}
	for _, r := range mo.groups.Replicas() {
		if r.Group.Status().Leader == "" && !r.Standby() {
			lost = append(lost, fmt.Sprint(r.ID))
		}
	}
	return check("majority", len(lost) == 0, "no quorum is reachable for Raft groups "+strings.Join(lost, ", ")+mo.groups.SiteAdvice())
}
