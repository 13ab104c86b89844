package pki

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/pemfile"
	"github.com/flotilla-mqtt/flotilla/internal/pki/ca"
)

func TestRenew(t *testing.T) {
	const day = 24 * time.Hour
	synctest.Test(t, func(t *testing.T) {
		d, names := Dir(t.TempDir()), []string{"a.example.net", "192.0.2.1"}
		if err := d.Create("n1", 90*day); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			name    string
			after   time.Duration
			add     string
			renewed bool
			left    time.Duration
		}{
			{name: "no server certificate yet", renewed: true, left: 90 * day},
			{name: "not due", after: 59 * day, left: 31 * day},
			{name: "in the last third", after: 2 * day, renewed: true, left: 90 * day},
			{name: "expired while the node was down", after: 400 * day, renewed: true, left: 90 * day},
			{name: "another name", add: "b.example.net", renewed: true, left: 90 * day},
		} {
			time.Sleep(step.after)
			if step.add != "" {
				names = append(names, step.add)
			}
			if renewed, err := d.Renew(names, 90*day); err != nil || renewed != step.renewed {
				t.Fatalf("%s: renewed %t, %v", step.name, renewed, err)
			}
			node, nodeErr := pemfile.ReadPair(d.Path(ca.NodeCertFile), d.Path(ca.NodeKeyFile))
			server, err := pemfile.ReadPair(d.Path(ServerCertFile), d.Path(ServerKeyFile))
			if err != nil || nodeErr != nil {
				t.Fatal(err, nodeErr)
			}
			if a, b := time.Until(node.Leaf.NotAfter), time.Until(server.Leaf.NotAfter); a != step.left || b != step.left {
				t.Errorf("%s: the certificates last %v and %v, want %v", step.name, a, b, step.left)
			}
			if err := server.Leaf.VerifyHostname(names[len(names)-1]); err != nil {
				t.Errorf("%s: %v", step.name, err)
			}
		}
	})
}
