package form

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/pki/ca"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// nodeFiles issues the files of a node.
func nodeFiles(t *testing.T, a *ca.Authority, node string) *transport.ClusterFiles {
	t.Helper()
	dir := t.TempDir()
	i, err := a.Issue(node, ca.NodeLife)
	if err != nil {
		t.Fatal(err)
	}
	if err := a.SaveNode(dir, i, false); err != nil {
		t.Fatal(err)
	}
	return &transport.ClusterFiles{CA: filepath.Join(dir, ca.CertFile), Cert: filepath.Join(dir, ca.NodeCertFile), Key: filepath.Join(dir, ca.NodeKeyFile)}
}

func TestFoundersTakeTheClusterFromTheirCertificates(t *testing.T) {
	f := &Formation{Identity: &Identity{NodeID: "n1"}, Cfg: &local.Config{DataDir: t.TempDir()}, Self: Member{ID: "n1"}, ClusterID: "c1"}
	if err := f.formAlone(); err != nil || f.Identity.ClusterID() != "c1" {
		t.Errorf("cluster %q, %v", f.Identity.ClusterID(), err)
	}
	f = &Formation{Identity: &Identity{NodeID: "n1"}, Cfg: &local.Config{DataDir: t.TempDir(), BootstrapExpect: 2}, Self: Member{ID: "n1"}, ClusterID: "c1"}
	if list := f.choose(map[string]Hello{"n2": {Self: Member{ID: "n2"}, Expect: 2}}); list.Cluster() != "c1" {
		t.Errorf("cluster %q", list.Cluster())
	}
	f.ClusterID = ""
	if err := f.formAlone(); err != nil || len(f.Identity.ClusterID()) != 32 {
		t.Errorf("without certificates: cluster %q, %v", f.Identity.ClusterID(), err)
	}
}

func TestCertificateAndDirectoryAgree(t *testing.T) {
	a, err := ca.New("c1", ca.DefaultLife)
	if err != nil {
		t.Fatal(err)
	}
	n1 := nodeFiles(t, a, "n1")
	cfg := local.Config{ClusterTLSFiles: n1}
	p, err := ProofOf(&cfg)
	if err != nil || p != (transport.Proof{ClusterID: "c1", NodeID: "n1"}) {
		t.Fatalf("%+v, %v", p, err)
	}
	for name, bad := range map[string]local.Config{
		"another node": {NodeID: "n2", ClusterTLSFiles: n1}, "no file": {ClusterTLSFiles: &transport.ClusterFiles{CA: "x", Cert: "y", Key: "z"}},
	} {
		if _, err := ProofOf(&bad); !errors.Is(err, local.ErrConfig) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, c := range map[string]struct {
		id   Identity
		says string
	}{
		"empty":           {Identity{NodeID: "n1"}, ""},
		"same":            {Identity{NodeID: "n1", Agreed: &Agreement{ClusterID: "c1"}}, ""},
		"another node":    {Identity{NodeID: "n2"}, "ca issue n2"},
		"another cluster": {Identity{NodeID: "n1", Agreed: &Agreement{ClusterID: "c2"}}, "--cluster-id c2"},
	} {
		err := c.id.CheckCertificate(p, "dir")
		if (err == nil) != (c.says == "") || err != nil && (!errors.Is(err, local.ErrIdentity) || !strings.Contains(err.Error(), c.says)) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := (&Identity{NodeID: "n7"}).CheckCertificate(transport.Proof{}, "dir"); err != nil {
		t.Errorf("without certificates: %v", err)
	}
}
