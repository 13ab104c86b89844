package health

import (
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
)

// ReportAvailability adds to a fitness report whether this node would serve if it were fit, whether it has
// clients, and whether it is stopping.
func (mo *Monitor) ReportAvailability(r *fitness.Report) {
	r.Available = mo.Phase().Serving() && !mo.Phase().Away() && mo.behind() == 0
	r.NoClients = mo.server.Connections() == 0
	if mo.Phase().Stopping() {
		r.Stopping = mo.Incarnation.Load()
	}
}

// fitnessCheck is the part of readiness that the fitness model decides.
func (mo *Monitor) fitnessCheck() view.Check {
	why := mo.Fitness().NotReady()
	return check("fitness", why == "", why)
}

// collectFitness reports this node's level, and whether it has each kind of fault.
func collectFitness(gauge func(name string, v float64, labels ...string), res *fitness.Result) {
	gauge("fitness_level", float64(res.Own.Level))
	faults := map[fitness.Cause]float64{
		fitness.LinkDown: 0, fitness.LinkSlow: 0, fitness.DiskSlow: 0, fitness.DiskStalled: 0, fitness.CPUStarved: 0, fitness.ReplicaLag: 0,
	}
	for _, s := range res.OwnSymptoms() {
		faults[s.Cause] = 1
	}
	for cause, active := range faults {
		gauge("fitness_fault", active, string(cause))
	}
}

// describeFitness adds the verdict about a node to its status, if the node reports one.
func describeFitness(n *view.Node, res *fitness.Result) {
	if res.Reports[n.ID] != nil {
		v := res.Of(n.ID)
		n.Fitness, n.FitnessCause = v.Level.String(), string(v.Cause)
	}
}
