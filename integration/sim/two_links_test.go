package sim

import (
	"fmt"
	"testing"
	"time"
)

// n3 and n5 go out of service, so n4 must lead shard 3. If n5 leads it, the leadership has to pass through n3. If n3
// does, n2, which has no replica of the shard, has to find the new leader.
func TestSharesPassTwoBrokenLinks_I16(t *testing.T) {
	for name, leader := range map[string]int{"n3": 2, "n5": 4} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 1, func(t *testing.T, o Options) {
				o.Nodes, o.Shards = 5, 5
				w := formedWithDefaults(t, o, nil)
				time.Sleep(5 * time.Second)
				for group, node := range []int{0, 0, 3, leader, 0, 1} {
					w.leads(t, uint32(group), w.nodes[node])
				}
				var members []*device
				for i := range 40 {
					members = append(members, mustDialDevice(t, w, w.nodes[0], fmt.Sprint("member", i), fmt.Sprint("$share/g", i, "/t")))
				}
				w.failLink(w.nodes[1], w.nodes[2], true)
				w.failLink(w.nodes[3], w.nodes[4], true)
				if err := <-mustDialDevice(t, w, w.nodes[0], "p").publish(t, "t"); err != nil {
					t.Fatal(err)
				}
				time.Sleep(7 * time.Second)
				for i, m := range members {
					if !m.receives("t", time.Millisecond) {
						t.Errorf("member %d has received nothing", i)
					}
				}
			})
		})
	}
}

// Shard 3 has its replicas on n3, n4 and n5, and each of them is at the end of a broken link. The clients are on n1.
func TestSharesPassLinksAtEveryReplicaWithoutRemedy_I16(t *testing.T) {
	for _, c := range []struct {
		leaders []int
		links   [][2]int
	}{
		{[]int{0, 0, 3, 4, 0, 1}, [][2]int{{1, 2}, {3, 4}}},
		{[]int{0, 1, 1, 2, 3, 1}, [][2]int{{1, 2}, {3, 4}}},
		{[]int{1, 1, 1, 4, 3, 4}, [][2]int{{1, 4}, {2, 3}}},
	} {
		t.Run(fmt.Sprint(c.leaders), func(t *testing.T) {
			bubble(t, 1, func(t *testing.T, o Options) {
				o.Nodes, o.Shards = 5, 5
				w := formedWithDefaults(t, o, nil)
				w.disableRemedies()
				time.Sleep(5 * time.Second)
				for group, node := range c.leaders {
					w.leads(t, uint32(group), w.nodes[node])
				}
				var members []*device
				for i := range 40 {
					members = append(members, mustDialDevice(t, w, w.nodes[0], fmt.Sprint("member", i), fmt.Sprint("$share/g", i, "/t")))
				}
				p := mustDialDevice(t, w, w.nodes[0], "p")
				for _, l := range c.links {
					w.failLink(w.nodes[l[0]], w.nodes[l[1]], true)
				}
				for round := range 2 {
					acked := p.publish(t, "t")
					time.Sleep(7 * time.Second)
					if err := <-acked; err != nil {
						t.Fatal(err)
					}
					for i, m := range members {
						if !m.receives("t", time.Millisecond) {
							t.Errorf("round %d: member %d has received nothing", round, i)
						}
					}
				}
			})
		})
	}
}
