package sim

import (
	"math/rand/v2"
	"time"
)

// faultTime is how long the faults of a run usually last.
const faultTime = 20 * time.Second

// mix selects the faults and the clients of a run. The zero value is the basic workload under two sequences
// of mixed faults.
type mix struct {
	name     string
	duration time.Duration // of the faults
	// links makes most faults failures of single links.
	links bool
	// idleLanes is how many of the two sequences of faults do not run.
	idleLanes int
	// unevenLinks gives each link between nodes its own latency.
	unevenLinks bool
	// reportOnly turns failover.auto off, so that both ends of a broken link keep their clients and leaderships.
	reportOnly bool
	// move replaces a node during the faults.
	move bool
	// restore selects runRestore instead of Run.
	restore bool
	// pace is the longest pause of the basic publishers; default 80 ms.
	pace time.Duration
	// shareReturn is the setting share.return_after, if it is not 0.
	shareReturn time.Duration
	// broadcastThreshold is the setting inbox.broadcast_threshold, if it is not 0. It adds offline sessions.
	broadcastThreshold int
	// streams adds the workload of streams, declared queues and delayed messages.
	streams bool
	// commands adds the workload of device commands and idempotency keys.
	commands bool
	// quorumLoss begins the faults with a long loss of every quorum.
	quorumLoss bool
	// fullStop stops all nodes for a while before the backup of a restore run.
	fullStop bool
	// aclFile gives each node an ACL file.
	aclFile bool
	// knobs are what the operator of a run changes. Only an operated run has any (see operate).
	knobs []*knob
	// scenarios add clients to the basic workload.
	scenarios []func(*Workload)
}

// vary returns the options of a seed. Its last digit selects the kind of run, so that any ten consecutive
// seeds cover all kinds. No seed has all scenarios, because that would take several times as long.
func vary(o Options) Options {
	rng := rand.New(rand.NewPCG(o.Seed, 0x3d))
	o.ClientEvents, o.UnevenDisks = rng.IntN(4) == 0, rng.IntN(5) < 3
	o.Partitions = []int{1, 3, 1, 2, 1, 8, 1}[o.Seed%7]
	m := mix{duration: faultTime, pace: 300 * time.Millisecond}
	// The scenarios of a run are those that its faults are most likely to break, and one more of any kind.
	forLinks := []func(*Workload){addPresence, addSingleAttempts, addTakeovers, addFreshRetained, addRevokedKeys}
	forCrashes := []func(*Workload){addMirror, addCleanMembers}
	forCalm := []func(*Workload){addHastySubscribers, addVanishingWriter, addSmallMember, addLastMember}
	oneOf := func(a, b []func(*Workload)) func(*Workload) {
		list := [][]func(*Workload){a, b}[rng.IntN(2)]
		return list[rng.IntN(len(list))]
	}
	m.links, m.scenarios = true, append(forLinks, oneOf(forCrashes, forCalm))
	switch o.Seed % 10 {
	case 2:
		m.name, m.idleLanes = "link failures", 1
		if o.Seed%20 == 2 {
			m.duration = longestLinkFailure + 2*time.Second
		}
	case 4:
		m.name, m.idleLanes, m.duration, m.unevenLinks = "no faults", 2, faultTime/2, true
		m.scenarios = append(forCalm, oneOf(forLinks, forCrashes))
	case 6:
		m.name, m.duration, m.links = "five replicas", faultTime*3/4, rng.IntN(4) > 0
		o.Nodes, o.Replicas = 5, 5
	case 8:
		m = mix{name: "restore", restore: true, idleLanes: 1, duration: faultTime / 4}
	case 0:
		m.name, m.duration, m.idleLanes = "non-voters", faultTime*3/4, 1
		if m.move = o.Seed%20 == 10; m.move {
			o.Spares = 1
		} else {
			o.Nodes = 4 // the control group has three voters
		}
	default:
		m.name, m.links, m.scenarios = "mixed faults", false, append(forCrashes, oneOf(forLinks, forCalm))
		if o.Seed%10 > 5 {
			m.name, m.pace, m.scenarios = "mixed faults under load", 0, nil
		}
		o = withMixedFaults(o)
	}
	if rng.IntN(2) == 0 || m.idleLanes == 2 {
		m.shareReturn = shortShareReturn
	}
	m.reportOnly = o.Seed/20%2 == 1
	m.broadcastThreshold = []int{0, 0, 1, 2}[rng.IntN(4)]
	m.streams = o.Seed%11 != 2 && o.Seed%11 != 7 // some runs of every kind cover a cluster that has none
	m.commands = true
	m.drawFeatures(o.Seed)
	o.mix = m
	return o
}

// withMixedFaults adds rolled-back disks and, depending on the seed, splits, crashing voters and route keys.
func withMixedFaults(o Options) Options {
	o.Disks = true
	if o.Seed%7 < 4 { // on average no more shards than the other seeds have
		o.Shards, o.GrowTo = 1, 3
	}
	if o.Seed%3 == 0 {
		o.CrashVoters = 10
	}
	if o.Seed%9 == 0 {
		o.Nodes, o.RouteKeys = 5, true
	}
	return o
}
