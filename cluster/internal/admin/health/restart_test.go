package health_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/pki/ca"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

// simulated starts three nodes in simulated time.
func simulated(t *testing.T, change func(*cluster.Config)) (nodes []*cluster.Node, cfgs []cluster.Config) {
	hub := transporttest.NewHub()
	for _, id := range []string{"n1", "n2", "n3"} {
		cfg, disk := cluster.DefaultConfig(), raftfsmtest.NewDisk()
		cfg.NodeID, cfg.DataDir, cfg.Network, cfg.Logger = id, t.TempDir(), hub.Node(id), zap.NewNop()
		cfg.ClusterAddr, cfg.MQTTAddr, cfg.AdminAddr = id+":7400", id+":1883", "none"
		cfg.Join, cfg.BootstrapExpect = []string{"n1:7400", "n2:7400", "n3:7400"}, 3
		cfg.Settings.Shards, cfg.Journal.Enabled, cfg.InsecureCluster = 1, false, true
		cfg.FS, cfg.Stable, cfg.Fatal = disk.FS(), disk.Stable, func(err error) { t.Error(err) }
		change(&cfg)
		cfgs = append(cfgs, cfg)
	}
	t.Cleanup(func() {
		for _, n := range nodes {
			clustertest.Stop(t, n)
		}
	})
	for _, cfg := range cfgs {
		nodes = append(nodes, clustertest.Start(t, cfg))
	}
	return nodes, cfgs
}

// mentions expects a list that contains want, or an empty list for "".
func mentions(t *testing.T, got []string, want string) {
	t.Helper()
	if (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func unsafeBecause(t *testing.T, n *cluster.Node, id string) []string {
	t.Helper()
	s, err := n.SafeToStop(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	return s.Reasons
}

func TestCertificatesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authority, err := ca.New("c1", 1000*time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		issue := func(cfg *cluster.Config, life time.Duration) {
			f := cfg.ClusterTLSFiles
			i, err := authority.Issue(cfg.NodeID, life)
			if err := errors.Join(err, os.WriteFile(f.CA, authority.CertPEM(), 0o600),
				os.WriteFile(f.Cert, i.Cert, 0o600), os.WriteFile(f.Key, i.Key, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		nodes, cfgs := simulated(t, func(cfg *cluster.Config) {
			base := filepath.Join(t.TempDir(), "node")
			cfg.ClusterTLSFiles = &transport.ClusterFiles{CA: base + ".ca", Cert: base + ".pem", Key: base + ".key"}
			cfg.InsecureCluster, cfg.JoinToken = false, strings.Repeat("secret", 8)
			issue(cfg, 30*time.Second)
		})
		n := nodes[0]
		time.Sleep(20 * time.Second)
		mentions(t, n.Status(t.Context()).Reasons, "")
		mentions(t, n.Status(t.Context()).Hints, "n3: alarm certificate_expiring")
		mentions(t, unsafeBecause(t, n, "n3"), "certificate is valid only until")
		issue(&cfgs[0], 900*time.Hour)
		mentions(t, unsafeBecause(t, n, "n1"), "certificate of node n2 is valid only until")

		time.Sleep(15 * time.Second)
		mentions(t, n.Status(t.Context()).Reasons, "n3: alarm certificate_expired")
		issue(&cfgs[2], 900*time.Hour)
		mentions(t, unsafeBecause(t, n, "n3"), "cannot open a new connection to node n2")

		issue(&cfgs[1], 900*time.Hour)
		time.Sleep(11 * time.Second)
		mentions(t, append(n.Status(t.Context()).Reasons, n.Status(t.Context()).Hints...), "")
		mentions(t, unsafeBecause(t, n, "n3"), "")

		if err := os.Remove(cfgs[0].ClusterTLSFiles.Key); err != nil {
			t.Fatal(err)
		}
		mentions(t, unsafeBecause(t, n, "n1"), "files cannot be loaded")
	})
}

// slowDNS delays each lookup by a number of seconds.
type slowDNS struct {
	transport.Network
	seconds *atomic.Int64
}

func (d slowDNS) Lookup(ctx context.Context, addr string) ([]string, error) {
	select {
	case <-time.After(time.Duration(d.seconds.Load()) * time.Second):
		return d.Network.Lookup(ctx, addr)
	case <-ctx.Done():
		return nil, &net.DNSError{Err: "timeout", IsTimeout: true}
	}
}

func TestNameServersFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seconds atomic.Int64
		seconds.Store(5)
		nodes, cfgs := simulated(t, func(cfg *cluster.Config) { cfg.Network = slowDNS{cfg.Network, &seconds} })
		time.Sleep(100 * time.Second)
		mentions(t, unsafeBecause(t, nodes[0], "n3"), "")
		clustertest.Stop(t, nodes[2])
		nodes[2] = clustertest.Start(t, cfgs[2])
		time.Sleep(20 * time.Second)
		mentions(t, nodes[0].Status(t.Context()).Reasons, "")

		seconds.Store(3600)
		nodes[0].Peers.Links.Disconnect("n2")
		time.Sleep(10 * time.Second)
		mentions(t, nodes[0].Status(t.Context()).Reasons, "")
		mentions(t, unsafeBecause(t, nodes[0], "n3"), "no name server has answered")
	})
}

func TestShardThatCannotCommitIsUnhealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, _ := simulated(t, func(*cluster.Config) {})
		time.Sleep(15037 * time.Millisecond) // Raft's retries must not coincide with the checks of the disk
		pause := func(on bool) {
			for _, n := range nodes {
				n.Groups.Group(1).PauseReplication(on)
			}
		}
		pause(true)
		go func() { _ = nodes[0].Groups.Transfer(t.Context(), 1, "") }() // the next leader cannot commit its first entry
		for range 15_000 {
			pause(true) // a node lifts the pause when it finds enough disk space
			time.Sleep(time.Millisecond)
		}
		mentions(t, nodes[0].Status(t.Context()).Reasons, "commit_stalled: group 1")
		pause(false)
		time.Sleep(5 * time.Second)
		mentions(t, nodes[0].Status(t.Context()).Reasons, "")
	})
}

func TestAdminCertificateExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authority, err := ca.New("c1", 1000*time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		base := filepath.Join(t.TempDir(), "admin")
		f := transport.TLSFiles{Cert: base + ".pem", Key: base + ".key"}
		i, err := authority.Issue("admin", 18*time.Second)
		if err := errors.Join(err, os.WriteFile(f.Cert, i.Cert, 0o600), os.WriteFile(f.Key, i.Key, 0o600)); err != nil {
			t.Fatal(err)
		}
		admin, err := transport.OpenServerTLS(f, "admin", nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer admin.Close()
		nodes, _ := simulated(t, func(*cluster.Config) {})
		nodes[2].SetAdminTLS(admin)
		n := nodes[0]
		time.Sleep(15 * time.Second)
		mentions(t, n.Status(t.Context()).Hints, "n3: alarm certificate_expiring: the certificate of the admin API")
		time.Sleep(5 * time.Second)
		mentions(t, n.Status(t.Context()).Reasons, "n3: alarm certificate_expired: the certificate of the admin API")
		mentions(t, unsafeBecause(t, n, "n3"), "") // a node starts with an expired one
		if err := os.Remove(f.Key); err != nil {
			t.Fatal(err)
		}
		mentions(t, unsafeBecause(t, n, "n3"), "admin API cannot be loaded")
	})
}
