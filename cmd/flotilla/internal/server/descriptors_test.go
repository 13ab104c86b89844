package server

import (
	"testing"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// TestClientsLeaveDescriptorsToTheNode: whatever the limit is, clients and the admin port cannot take what
// storage and the other nodes need; a large limit costs clients nothing.
func TestClientsLeaveDescriptorsToTheNode(t *testing.T) {
	for all := 0; all < 70_000; all += 7 {
		for _, shards := range []int{1, 8, 64} {
			d, err := shareDescriptors(all, shards)
			if err != nil {
				if all > 1100 {
					t.Fatalf("%d with %d shards: %v", all, shards, err)
				}
				continue
			}
			accepted := d.clients + d.clients/50 + leastClients // see cluster's admission
			if left := all - accepted - d.admin; left < ownFiles+cluster.PayloadDescriptors+filesPerGroup*(shards+1)+2*d.tables || d.clients < leastClients {
				t.Fatalf("%d with %d shards: %+v leaves %d", all, shards, d, left)
			}
		}
	}
	for all, want := range map[int]int{450: 100, 1024: 500, 1 << 20: 1<<20/10*9 - 1} {
		if d, err := shareDescriptors(all, 8); err != nil || d.clients < want {
			t.Errorf("%d descriptors: %d clients, %v; want at least %d", all, d.clients, err, want)
		}
	}
	if d, err := shareDescriptors(256, 8); err == nil {
		t.Errorf("256 descriptors: %+v", d)
	}
}

func TestUDPClientsNeedNoDescriptors(t *testing.T) {
	const many = 100_000_000
	for protocol, kept := range map[string]bool{"": false, transport.ProtocolQUIC: true, transport.ProtocolSN: true} {
		c := cluster.DefaultConfig()
		c.Session.MaxConnections, c.Listeners = many, []transport.ClientConfig{{Protocol: protocol}}
		d, err := fitDescriptors(&c, zap.NewNop())
		if d.all == 0 {
			t.Skip("this system has no limit")
		}
		if err != nil || (c.Session.MaxConnections == many) != kept || c.ClientsBeside(c.Settings.Shards) != d.clients {
			t.Errorf("protocol %q: %d connections, %v", protocol, c.Session.MaxConnections, err)
		}
	}
}
