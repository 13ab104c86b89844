package fitness

import (
	"fmt"
	"testing"
	"time"
)

func unreached(from, to, newcomer string) fault {
	return link(from, Link{Peer: to, Delay: time.Minute, Newcomer: newcomer})
}

func TestGatewaysBehindAFirewallEvictNoMember(t *testing.T) {
	for name, block := range map[string]func(gateway, member string) fault{
		"outbound":               func(g, m string) fault { return unreached(g, m, g) },
		"inbound":                func(g, m string) fault { return unreached(m, g, g) },
		"later, without clients": cut,
	} {
		for _, count := range []int{3, 6} {
			t.Run(fmt.Sprint(name, " ", count), func(t *testing.T) {
				w, want := newWorld(3, count), ""
				empty := func(r map[string]*Report) {
					for _, g := range w.nodes[3:] {
						r[g].NoClients = name == "later, without clients"
					}
				}
				faults := []fault{empty}
				for _, g := range w.nodes[3:] {
					faults = append(faults, block(g, "n1"), block(g, "n3"))
					want += g + " out_of_service link_down;"
				}
				w.run(15*time.Second, faults...)
				w.expect(t, want)
				w.run(10*time.Second, empty)
				if w.expect(t, ""); w.changes != 3*count {
					t.Errorf("the levels changed %d times, want %d", w.changes, 3*count)
				}
			})
		}
	}
}

func TestWhichEndOfAnUnreachedLinkYields(t *testing.T) {
	for name, c := range map[string]struct {
		faults []fault
		want   string
	}{
		"a new voter":   {[]fault{unreached("n1", "n4", "n1")}, "n1 out_of_service link_down;"},
		"a new gateway": {[]fault{unreached("n4", "n5", "n4")}, "n4 out_of_service link_down;"},
		"both are new":  {[]fault{unreached("n1", "n4", "n1"), unreached("n4", "n1", "n4")}, "n4 out_of_service link_down;"},
		"a slow member": {
			[]fault{unreached("n4", "n1", "n4"), fsync("n1", time.Second)}, "n1 not_ready disk_slow;n4 out_of_service link_down;",
		},
		"a failed member": {[]fault{unreached("n4", "n1", "n4"), space("n1", SpaceFull)}, "n1 out_of_service disk_low;"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(3, 2)
			w.run(time.Minute, c.faults...)
			w.expect(t, c.want)
		})
	}
}
