package released

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/offline"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

func TestBootstrapLevel(t *testing.T) {
	harness.Long(t)
	old := releasedBinary(t)
	t.Parallel()

	t.Run("the release verifies the proofs of this version", func(t *testing.T) {
		token := filepath.Join(t.TempDir(), "token")
		check(t, os.WriteFile(token, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600))
		for i := range 2 { // n1 proposes the list
			c := harness.New(t, harness.Options{Nodes: 2, Flags: []string{"--set", "settings.shards=1", "--join-token-file", token}})
			c.Nodes[i].Use(old)
			c.StartAll(t)
			(&operator{c: c}).at(c.Nodes[1-i]).expectLevel(t, releasedLevel, false)
			c.KillAll(t)
		}
	})

	t.Run("a member of this version is lost", func(t *testing.T) {
		o := formedWithoutN3(t, cluster.KnownFeatureLevel)
		o.c.Nodes[0].WaitReady(t)
		o.expectLevel(t, cluster.KnownFeatureLevel, false)
	})

	t.Run("a member of the release is lost", func(t *testing.T) {
		o := formedWithoutN3(t, releasedLevel)
		o.c.Nodes[0].WaitReady(t)
		restartWith(t, old, o.c.Nodes[2])
		o.expectLevel(t, releasedLevel, true)
	})

}

// formedWithoutN3 launches two of three initial members with the hold. lost is the level that n3 has stated.
func formedWithoutN3(t *testing.T, lost uint32) *operator {
	o := agreedOn(t, cluster.KnownFeatureLevel, cluster.KnownFeatureLevel, lost)
	for _, n := range o.c.Nodes[:2] {
		check(t, n.LaunchWith(holdVariable))
	}
	return o
}

// agreedOn prepares nodes that have just agreed on their list, in which they have stated these levels.
func agreedOn(t *testing.T, levels ...uint32) *operator {
	c := harness.New(t, harness.Options{Nodes: len(levels), Flags: []string{"--set", "settings.shards=1"}})
	list := &clustertest.Agreement{ClusterID: strings.Repeat("a1", 16)}
	for i, level := range levels {
		list.Members = append(list.Members, clustertest.Member{
			ID: c.Nodes[i].ID, Addr: c.Nodes[i].ClusterAddr(), Roles: []string{cluster.RoleGateway, cluster.RoleStore}, FeatureLevel: level,
		})
	}
	for _, n := range c.Nodes {
		check(t, os.MkdirAll(n.DataDir, 0o700))
		ident, err := offline.LoadIdentity(n.DataDir)
		check(t, err)
		ident.NodeID, ident.Agreed, ident.Formed = n.ID, list, true
		check(t, ident.Save(n.DataDir))
	}
	return &operator{c: c}
}
