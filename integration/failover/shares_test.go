package failover

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/integration/traffic"
)

// TestSharesUnderKills: a share with eight durable members of four libraries and two transient ones on three
// nodes, publishers of QoS 1 and 2, kill -9 of nodes and broken connections of members all the time: every
// acknowledged message is finished by a member, none goes twice with QoS 2, the share never stands still for
// long. I16, and the rules of TestFailover.
func TestSharesUnderKills(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	kills, alls, pauses := 2, 1, 0
	if harness.FullScenario() {
		kills, alls, pauses = 20, 3, 3
	}
	kills, alls = harness.EnvInt(t, "FLOTILLA_FAULT_KILLS", kills), harness.EnvInt(t, "FLOTILLA_FAULT_ALLKILLS", alls)
	seed := harness.Seed(t)
	c := harness.Start(t, harness.Options{Nodes: 3})
	p := traffic.MixedPlan(20 * time.Millisecond).WithShare()
	p.Subscribers = p.Subscribers[:1]
	p.Transient = 2
	report := runFaults(t, c, seed, p, func(rng *rand.Rand) []faultKind { return schedule(rng, kills, alls, pauses) })
	if report.ShareMust == 0 {
		t.Errorf("nothing was promised to the share: %s", report)
	}
}

// stalls says what a reader wants to know of a share.
func stalls(r *checker.Report) string {
	if r.ShareMust == 0 {
		return "no share"
	}
	return fmt.Sprintf("%d messages for the share, longest times without progress %v", r.ShareMust, r.Stalls)
}
