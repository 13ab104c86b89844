package fitness

import (
	"testing"
	"time"
)

// zonedWorld has n1 and n2 in zone a, n3 and n4 in zone b, and a fifth node in zone c with the given role. Unless that
// is a store, the zones a and b are sites.
func zonedWorld(fifth string, preferred ...string) *world {
	w := newWorld(5, 0)
	w.groups = map[string][][]string{"store": {w.nodes}, "witness": {w.nodes, w.nodes[:4]}, "gateway": {w.nodes[:4]}}[fifth]
	w.layout = func(c *Cluster) {
		c.Zones = map[string]string{"n1": "a", "n2": "a", "n3": "b", "n4": "b", "n5": "c"}
		c.Stores = map[string]bool{"n1": true, "n2": true, "n3": true, "n4": true, "n5": fifth == "store"}
		if c.LeaderZones = preferred; fifth != "store" {
			c.Sites = []string{"a", "b"}
		}
		if fifth == "witness" {
			c.Witness, c.Gateways["n5"] = "n5", false
		}
	}
	return w
}

func routeDelay(d time.Duration) fault {
	return func(r map[string]*Report) {
		for _, id := range []string{"n1", "n2"} {
			r[id].Links = append(r[id].Links, Link{Peer: "n3", Delay: d}, Link{Peer: "n4", Delay: d})
		}
	}
}

func controlLeader(node string) fault {
	return func(r map[string]*Report) { r["n2"].LeadsControl = false; r[node].LeadsControl = true }
}

func TestOneSideOfARouteYields(t *testing.T) {
	const a, b = "n1 out_of_service link_down;n2 out_of_service link_down;", "n3 out_of_service link_down;n4 out_of_service link_down;"
	down, slow := routeDelay(time.Minute), routeDelay(200*time.Millisecond)
	catchesUp := func(r map[string]*Report) { r["n1"].CatchingUp = true }
	for name, c := range map[string]struct {
		w      *world
		faults []fault
		want   string
	}{
		"n1 leads":               {zonedWorld("store"), []fault{down, controlLeader("n1")}, b},
		"n2 leads":               {zonedWorld("store"), []fault{down}, b},
		"n3 leads":               {zonedWorld("store"), []fault{down, controlLeader("n3")}, a},
		"n4 leads":               {zonedWorld("store"), []fault{down, controlLeader("n4")}, a},
		"n5 leads":               {zonedWorld("store"), []fault{down, controlLeader("n5")}, b},
		"a preferred zone":       {zonedWorld("store", "b"), []fault{down}, a},
		"with another fault":     {zonedWorld("store", "b"), []fault{down, cut("n3", "n5")}, b},
		"the links of one node":  {zonedWorld("store", "a"), []fault{cut("n1", "n3"), cut("n1", "n4")}, "n1 out_of_service link_down;"},
		"a slow route":           {zonedWorld("store"), []fault{slow, controlLeader("n4")}, "n1 not_ready link_slow;n2 not_ready link_slow;"},
		"slow between sites":     {zonedWorld("witness"), []fault{slow}, ""},
		"sites and no witness":   {zonedWorld("gateway"), []fault{down}, ""},
		"sites and a witness":    {zonedWorld("witness"), []fault{down}, b},
		"a site that catches up": {zonedWorld("witness", "a"), []fault{down, catchesUp}, a},
		"a link to the witness":  {zonedWorld("witness"), []fault{cut("n1", "n5"), controlLeader("n5")}, "n5 out_of_service link_down;"},
	} {
		t.Run(name, func(t *testing.T) {
			c.w.run(6*time.Second, c.faults...)
			c.w.expect(t, c.want)
			c.w.run(20*time.Second, append(c.faults, controlLeader("n5"))...)
			c.w.expect(t, c.want)
			c.w.run(40 * time.Second)
			c.w.expect(t, "")
		})
	}
}

func TestFlappingLinkBetweenSitesChangesNoVerdictTwice(t *testing.T) {
	for fifth, want := range map[string]int{"gateway": 0, "witness": 4} {
		w := zonedWorld(fifth)
		for range 20 {
			w.run(time.Second, routeDelay(time.Minute))
			w.run(2 * time.Second)
		}
		if w.changes != want {
			t.Errorf("with a %s, the verdicts changed %d times, want %d", fifth, w.changes, want)
		}
	}
}

func TestCatchingUpIsEncoded(t *testing.T) {
	for _, want := range []bool{false, true} {
		if r, err := DecodeReport((&Report{CatchingUp: want}).Append(nil)); err != nil || r.CatchingUp != want {
			t.Errorf("got %+v and %v, want %v", r, err, want)
		}
	}
}
