package fitness

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// SlowLink is the delay from which a link is reported. It is below TCP's shortest retransmission timeout.
const SlowLink = 150 * time.Millisecond

// A node cannot deliver to its clients if one of its replicas has appended nothing for StuckLeases node leases, or
// is staleLeases node leases behind.
const (
	StuckLeases = 2
	staleLeases = 12
)

const (
	silentLink  = time.Second
	slowFsync   = 100 * time.Millisecond
	stalledDisk = 2 * time.Second
	lateTimer   = 25 * time.Millisecond
	farBehind   = 2 * time.Second
	// maxExpectedDelay limits how much longer than silentLink a slow link or a busy node may take to reply.
	maxExpectedDelay = 4 * time.Second
	// largeLag is the number of bytes from which a lag counts at half of farBehind, and without confirmation.
	largeLag = 16 << 20
	// outlier is how many times slower than the others a node or link must be. At most one sample in eight can
	// exceed eight times their mean, which is too few to sustain an episode.
	outlier = 8
)

// Symptom is a fault of a node, or of the link between Node and Peer.
type Symptom struct {
	Cause      Cause
	Node, Peer string
	Detail     string
	// remedy is the level that the symptom calls for if it lasts. It is Fit if no other node would do better.
	remedy Level
	// certain means that one sample confirms the symptom.
	certain bool
	// newcomer is the end of a link that has never reached the other one, if there is such an end.
	newcomer string
}

// symptoms returns the faults that the reports show at this moment, in a fixed order.
func (c *Cluster) symptoms() (out []Symptom) {
	for _, id := range slices.Sorted(maps.Keys(c.Reports)) {
		r := c.Reports[id]
		out = append(append(out, c.diskSymptoms(r)...), c.pauseSymptoms(r)...)
		if late := r.Scheduling.Now; late >= lateTimer && !r.Working &&
			c.othersSuffice(id, func(o *Report) bool { return o.Scheduling.below(late) }) {
			out = append(out, Symptom{Cause: CPUStarved, Node: id, remedy: NotReady,
				Detail: fmt.Sprintf("%s gets too little CPU time: its timers are %v late", id, rounded(late))})
		}
		out = append(append(out, c.linkSymptoms(r)...), c.lagSymptoms(r)...)
	}
	return out
}

func (l Latency) below(sample time.Duration) bool { return outlier*max(l.Now, l.Mean) <= sample }

func rounded(d time.Duration) time.Duration { return d.Round(10 * time.Millisecond) }

// othersSuffice reports whether each group of a node has a majority of good voters without it. A node that votes
// nowhere is compared with all groups.
func (c *Cluster) othersSuffice(node string, good func(*Report) bool) bool {
	votes := c.votes(node)
	for _, voters := range c.Groups {
		if (!votes || slices.Contains(voters, node)) && !c.majority(voters, func(o *Report) bool { return o.Node != node && good(o) }) {
			return false
		}
	}
	return true
}

func (c *Cluster) votes(node string) bool {
	return slices.ContainsFunc(c.Groups, func(voters []string) bool { return slices.Contains(voters, node) })
}

func (c *Cluster) majority(voters []string, good func(*Report) bool) bool {
	count := 0
	for _, id := range voters {
		if r := c.Reports[id]; r != nil && good(r) {
			count++
		}
	}
	return 2*count > len(voters)
}

func (c *Cluster) diskSymptoms(r *Report) (out []Symptom) {
	add := func(cause Cause, remedy Level, better func(*Report) bool, detail string) {
		if !c.othersSuffice(r.Node, better) && (cause != DiskStalled || !c.otherSiteSuffices(r.Node, better)) {
			remedy = Fit
		}
		if remedy != Fit || cause != DiskSlow { // equally slow disks are no fault
			out = append(out, Symptom{Cause: cause, Node: r.Node, Detail: detail, remedy: remedy})
		}
	}
	switch took := r.Fsync.Now; {
	case took >= stalledDisk:
		remedy := NotReady // the episode may be old, because it includes the time in which the disk was only slow
		if took >= c.LostAfter {
			remedy = OutOfService
		}
		add(DiskStalled, remedy, func(o *Report) bool { return o.Fsync.below(took) },
			fmt.Sprintf("a write to the disk of %s has been blocked for %v", r.Node, rounded(took)))
	case took >= slowFsync+r.cpuDelay():
		add(DiskSlow, NotReady, func(o *Report) bool { return o.Fsync.below(took) },
			fmt.Sprintf("an fsync on %s takes %v", r.Node, rounded(took)))
	}
	if r.Space == 0 {
		return out
	}
	detail := fmt.Sprintf("only %d MiB of disk space is free on %s", r.Free>>20, r.Node)
	if r.Space == SpaceFull {
		add(DiskLow, OutOfService, func(o *Report) bool { return o.Space < SpaceFull }, detail)
	} else {
		add(DiskShort, FollowerOnly, func(o *Report) bool { return o.Space == 0 }, detail)
	}
	return out
}

func (r *Report) linkTo(peer string) Link {
	for _, l := range r.Links {
		if l.Peer == peer {
			return l
		}
	}
	return Link{}
}

// busy reports whether the node waits for CPU time, because of its own work, a quota or other processes.
func (r *Report) busy() bool { return r.Scheduling.Mean >= lateTimer }

// cpuDelay returns how much of a measured delay the node's wait for CPU time can explain. A probe or an fsync passes
// through the run queue several times.
func (r *Report) cpuDelay() time.Duration { return outlier * max(r.Scheduling.Now, r.Scheduling.Mean) }

// linkDown reports whether a reply in either direction is silentLink later than expected.
func linkDown(a, b *Report) bool {
	silent := func(l Link) bool {
		return l.Delay >= silentLink+min(l.Previous+a.cpuDelay()+b.cpuDelay(), maxExpectedDelay)
	}
	out, back := a.linkTo(b.Node), b.linkTo(a.Node)
	return (silent(out) || silent(back)) && !out.Loaded && !back.Loaded
}

// newcomer returns the newcomer that the two directions of a link name, or "" if they disagree.
func newcomer(out, back Link) string {
	if out.Newcomer != "" && back.Newcomer != "" && out.Newcomer != back.Newcomer {
		return ""
	}
	return cmp.Or(out.Newcomer, back.Newcomer)
}

// linkSymptoms ignores a peer without a report: it is dead or cut off from all, and its lease will expire.
func (c *Cluster) linkSymptoms(r *Report) (out []Symptom) {
	for _, l := range r.Links {
		peer := c.Reports[l.Peer]
		if peer == nil {
			continue
		}
		s := Symptom{Node: min(r.Node, l.Peer), Peer: max(r.Node, l.Peer), newcomer: newcomer(l, peer.linkTo(r.Node))}
		switch {
		case linkDown(r, peer):
			s.Cause, s.remedy = LinkDown, OutOfService
			s.Detail = fmt.Sprintf("the link between %s and %s is down", s.Node, s.Peer)
		case r.busy(), peer.busy(), l.Delay < r.cpuDelay()+peer.cpuDelay()+outlier*min(r.LinkDelay, peer.LinkDelay):
			continue
		default:
			s.Cause, s.remedy = LinkSlow, NotReady
			s.Detail = fmt.Sprintf("the link between %s and %s is congested or loses packets: replies are %v late", s.Node, s.Peer, rounded(l.Delay))
		}
		out = append(out, s)
	}
	return out
}

// lagSymptoms blames a follower only if neither its leader, a broken link nor a full disk explains the lag.
func (c *Cluster) lagSymptoms(leader *Report) (out []Symptom) {
	for _, l := range leader.Lags {
		r := c.Reports[l.Node]
		if r == nil || !r.Available || r.Space == SpaceFull || leader.Verdict.Level >= NotReady || linkDown(leader, r) {
			continue
		}
		// A node that is only busy, or whose disk has just paused, gets the time to catch up.
		large := l.Bytes >= largeLag && l.Age >= farBehind/2 && !r.busy() && max(r.Fsync.Now, r.Fsync.Mean) < slowFsync
		if l.Age < farBehind && !large {
			continue
		}
		if max(leader.Fsync.Now, r.Fsync.Now) >= farBehind/2 {
			continue // diskSymptoms decides, which does nothing if all disks are blocked
		}
		s := Symptom{Cause: ReplicaLag, Node: l.Node, remedy: NotReady, certain: large,
			Detail: fmt.Sprintf("the replicas on %s are %v and %d KiB behind %s", l.Node, rounded(l.Age), l.Bytes>>10, leader.Node)}
		switch {
		case l.Age >= staleLeases*c.LostAfter, l.Age >= StuckLeases*c.LostAfter && !l.Advancing:
			s.remedy = OutOfService
		case r.busy() && !c.othersSuffice(r.Node, func(o *Report) bool { return !o.busy() }):
			s.remedy = Fit // its leaderships would only make the next node lag
		}
		out = append(out, s)
	}
	return out
}
