package fitness

import (
	"slices"
	"time"
)

// DiskAsSlow reports whether a node would do no better than one whose disk has been blocked for so long. That
// includes a node that is silent while others report.
func (r *Result) DiskAsSlow(node string, blocked time.Duration) bool {
	report := r.Reports[node]
	if report == nil {
		return len(r.Reports) > 1
	}
	// The newest sample may be of a write that has only begun. The mean is capped, because it stays high after a stall.
	return outlier*max(report.Fsync.Now, min(report.Fsync.Mean, time.Second)) > blocked
}

// Stalled reports whether a node's disk is stalled right now, and has been for long enough to confirm it.
func (r *Result) Stalled(node string) bool {
	report := r.Reports[node]
	return report != nil && report.Fsync.Now >= stalledDisk+confirmAfter
}

// Replicates reports whether a node can be relied on for a quorum of the voters without this node. It looks at
// symptoms too, because a second fault often gets no verdict.
func (r *Result) Replicates(node string, voters []string) bool {
	other := func(id string) bool { return id != r.self && slices.Contains(voters, id) }
	return r.Reports[node] != nil && r.Of(node).Level < NotReady && !slices.ContainsFunc(r.Symptoms, func(s Symptom) bool {
		return (s.Node == node || s.Peer == node) && (s.Cause == DiskStalled || s.Cause == LinkDown && other(s.Node) && other(s.Peer))
	})
}

// NeedsReserve reports whether a group can commit only by using up the reserve of a full disk: no other voter reaches
// a majority without it. Only confirmed stalls and broken links count, so a late report changes nothing.
func (r *Result) NeedsReserve(voters []string) bool {
	others := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return r.Reports[id] != nil && r.Reports[id].InReserve })
	return len(others) < len(voters) && !slices.ContainsFunc(others, func(leader string) bool {
		reached := 0
		for _, id := range others {
			if !slices.ContainsFunc(r.Symptoms, func(s Symptom) bool { return s.stopsReplication(leader, id) }) {
				reached++
			}
		}
		return 2*reached > len(voters)
	})
}

func (s *Symptom) stopsReplication(a, b string) bool {
	return s.Cause == DiskStalled && (s.Node == a || s.Node == b) || s.Cause == LinkDown && s.Node == min(a, b) && s.Peer == max(a, b)
}

// Full reports whether the disk of a node is below its minimum of free space.
func (r *Result) Full(node string) bool {
	report := r.Reports[node]
	return report != nil && report.Space == SpaceFull
}
