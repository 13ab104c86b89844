package gossip

import (
	"context"
	"runtime"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// meanSamples is the number of samples over which a moving average is taken.
	meanSamples = 12
	// workingCores is the CPU use from which a late node is overloaded rather than starved.
	workingCores = 0.15
)

// Source adds the measurements of one component to a report. It must not wait for the disk or for another node.
// Fsync.Now stays 0 if nothing was written since the previous call.
type Source func(*fitness.Report)

// Agent keeps a node's knowledge of the cluster's fitness current.
type Agent struct {
	*local.Node
	peers   *ask.Peers
	groups  *group.Set
	sources []Source

	// Owned by Run.
	own    *fitness.Report
	state  fitness.State
	cpu    time.Duration
	turn   int
	pauses fitness.Pauses
	// leaderSilent is how long this node has had no report of a control leader.
	leaderSilent time.Duration
	// registered is set once the view has shown the registration of this process.
	registered bool

	mu      sync.Mutex
	reports map[string]received
	probes  map[string]*probe
	// newcomers has fitness.Link.Newcomer for each member. Unlike a probe, an entry outlasts the peer's downtime.
	newcomers map[string]string
}

// New returns an Agent. starts is how often the node has started.
func New(peers *ask.Peers, groups *group.Set, starts uint64, sources ...Source) *Agent {
	return &Agent{
		Node: peers.Node, peers: peers, groups: groups, sources: sources,
		own: &fitness.Report{Start: starts}, reports: map[string]received{}, probes: map[string]*probe{},
		newcomers: map[string]string{},
	}
}

// Run reports and decides until the node stops.
func (a *Agent) Run() {
	for {
		slept := time.Now()
		late, err := awaitRound(a.Ctx)
		if err != nil {
			return
		}
		elapsed, v := time.Since(slept), a.groups.View()
		a.noteMembers(v)
		a.own = a.measure(elapsed, late)
		c := a.cluster(v)
		var res *fitness.Result
		a.state, res = fitness.Decide(a.state, c, elapsed)
		a.updateAlarms(res.OwnSymptoms())
		a.logChange(a.own.Verdict, res.Own)
		a.own.Verdict = res.Own
		a.SetFitness(res)
		a.store(received{report: a.own, encoded: a.own.Append(nil), made: time.Now()})
		a.sendProbes(v, c.Reports)
	}
}

// awaitRound sleeps for about one interval, passes through the run queue, and returns how late it is. A timer lets its
// goroutine skip that queue, but probes wait in it, so a busy node would otherwise look like a slow link. Rounds lie
// halfway between the ticks of other periodic work, which would add to the round trips too.
func awaitRound(ctx context.Context) (late time.Duration, err error) {
	wait := tick.Until(fitness.Interval) + fitness.Interval/2
	due := time.Now().Add(wait)
	err = local.Sleep(ctx, wait)
	runtime.Gosched()
	return max(0, time.Since(due)), err
}

func average(mean, sample time.Duration) time.Duration { return mean + (sample-mean)/meanSamples }

func (a *Agent) measure(elapsed, late time.Duration) *fitness.Report {
	last := a.own
	r := &fitness.Report{Node: a.NodeID, Start: last.Start, Seq: last.Seq + 1, Verdict: last.Verdict}
	for _, source := range a.sources {
		source(r)
	}
	if r.Fsync.Mean = last.Fsync.Mean; r.Fsync.Now > 0 {
		r.Fsync.Mean = average(r.Fsync.Mean, r.Fsync.Now)
	}
	cpu := resource.CPUTime()
	r.Scheduling = fitness.Latency{Now: late, Mean: average(last.Scheduling.Mean, late)}
	r.Working, a.cpu = cpu == 0 || (cpu-a.cpu).Seconds() >= workingCores*elapsed.Seconds(), cpu
	a.pauses = a.pauses.After(fitness.Interval+late, r.Working)
	r.Pauses = uint64(len(a.pauses))
	r.LeadsControl = a.groups.LeaderOf(0) == a.NodeID
	r.CatchingUp = a.groups.SiteCatchesUp()
	a.measureLinks(r)
	return r
}

func (a *Agent) cluster(v *state.ControlView) *fitness.Cluster {
	c := &fitness.Cluster{
		Self: a.NodeID, Reports: a.recent(), Gateways: map[string]bool{},
		LostAfter: a.groups.LeaseLength(), ReportOnly: !setting.FailoverAuto(v),
		Stores: map[string]bool{}, Zones: map[string]string{},
		Sites: setting.Sites(v), LeaderZones: setting.LeaderZones(v), Witness: placement.Witness(v),
	}
	c.Reports[a.NodeID] = a.own
	var voters []string
	for _, m := range a.groups.Group(0).Members() {
		if m.Voter {
			voters = append(voters, m.ID)
		}
	}
	c.Groups = append(c.Groups, voters)
	for _, replicas := range v.Placement {
		c.Groups = append(c.Groups, replicas)
	}
	for id, rec := range v.Nodes {
		c.Stores[id], c.Zones[id] = placement.HasRole(rec.Roles, local.RoleStore), setting.SiteName(rec.Zone)
		c.Gateways[id] = rec.State == command.NodeReady && placement.HasRole(rec.Roles, local.RoleGateway)
	}
	return c
}

// logChange logs a new level. The log line becomes an event.
func (a *Agent) logChange(was, is fitness.Verdict) {
	switch is.Level {
	case was.Level:
	case fitness.Fit:
		a.Log.Info("this node is back in full service", zap.String("event", "node.fit"), zap.String("reason", string(was.Cause)))
	default:
		a.Log.Warn(is.Sentence(a.NodeID), zap.String("event", "node.unfit"), zap.String("reason", string(is.Cause)), zap.Stringer("fitness", is.Level))
	}
}
