package member_test

import (
	"errors"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// TestRemovedWhileDown_I25: a node that was removed while it was down learns of it from a member when it
// starts again.
func TestRemovedWhileDown_I25(t *testing.T) {
	member2, err := transport.OpenClusterPort(transport.ClusterConfig{
		Network: transport.TCP{}, Addr: "127.0.0.1:0", NodeID: "n2", ClusterID: func() string { return "c1" },
		Resolve: func(string) (string, bool) { return "", false },
		Admit:   func(transport.PeerInfo) error { return transport.ErrRemoved },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer member2.Close()
	cfg := local.DefaultConfig()
	cfg.DataDir, cfg.ClusterAddr, cfg.MQTTAddr = t.TempDir(), "127.0.0.1:0", "none"
	ident, err := form.Load(cfg.DataDir, "n1")
	if err != nil {
		t.Fatal(err)
	}
	ident.Formed, ident.Joined = true, true
	ident.Agreed = &form.Agreement{ClusterID: "c1", Members: []form.Member{{ID: "n1", Addr: "127.0.0.1:1"}, {ID: "n2", Addr: member2.Addr().String()}}}
	if err := ident.Save(cfg.DataDir); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	cfg.Fatal = func(err error) { ended <- err }
	n, err := cluster.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Kill()
	select {
	case err := <-ended:
		if !errors.Is(err, local.ErrIdentity) {
			t.Errorf("ended with %v", err)
		}
	case <-time.After(time.Minute):
		t.Error("a removed node waits for its cluster")
	}
}
