package form

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// formAll runs the nodes n1, n2... until they are in a cluster, or the time is
// over, and returns what they agreed to.
func formAll(t *testing.T, f *formingNodes, nodes, expect int, limit time.Duration) []*Agreement {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	var wg sync.WaitGroup
	forms := make([]*Formation, nodes)
	for i := range forms {
		fm, h := f.node(t, t.TempDir(), fmt.Sprintf("n%d", i+1), expect, []string{"peers:7400"})
		forms[i] = fm
		wg.Go(func() {
			if err := fm.Run(ctx, h); err != nil && ctx.Err() == nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	var out []*Agreement
	for _, fm := range forms {
		out = append(out, fm.Identity.Agreed)
	}
	return out
}

// TestFormationBehindOneName: founders find each other behind one name, although
// at first it has no address, then fails, and then has only the first of them.
func TestFormationBehindOneName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		f := &formingNodes{servers: map[string]*HelloServer{}, dns: func(string) ([]string, error) {
			switch at := time.Since(began); {
			case at < time.Second:
				return nil, &net.DNSError{IsNotFound: true}
			case at < 2*time.Second:
				return nil, &net.DNSError{IsTimeout: true}
			case at < 3*time.Second:
				return []string{"n1:7400"}, nil
			}
			return []string{"n1:7400", "n2:7400", "n3:7400"}, nil
		}}
		for i, a := range formAll(t, f, 3, 3, time.Minute) {
			if a == nil || len(a.Members) != 3 {
				t.Errorf("n%d agreed to %+v", i+1, a)
			}
		}
	})
}

// TestFormationWaitsWhileTwoClustersCouldForm: two nodes that see each other agree to
// nothing while their name stands for two more, or while nobody knows for how many.
func TestFormationWaitsWhileTwoClustersCouldForm(t *testing.T) {
	for name, c := range map[string]struct {
		addrs []string
		err   error
		forms bool
	}{
		"3 addresses":   {[]string{"n1:7400", "n2:7400", "n8:7400"}, nil, true},
		"4 addresses":   {[]string{"n1:7400", "n2:7400", "n8:7400", "n9:7400"}, nil, false},
		"two a node":    {[]string{"n1:7400", "n2:7400", "[fd00::1]:7400", "[fd00::2]:7400"}, nil, true},
		"partly failed": {[]string{"n1:7400", "n2:7400"}, errors.New("timeout"), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &formingNodes{servers: map[string]*HelloServer{}, dns: func(string) ([]string, error) { return c.addrs, c.err }}
				for i, a := range formAll(t, f, 2, 2, time.Minute) {
					if (a != nil) != c.forms {
						t.Errorf("n%d agreed to %+v", i+1, a)
					}
				}
			})
		})
	}
}

// TestOneNodeFormsAloneIfItIsListed: with one founder there is nobody who would
// not agree to a second cluster.
func TestOneNodeFormsAloneIfItIsListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &formingNodes{servers: map[string]*HelloServer{}, dns: func(string) ([]string, error) { return []string{"n1:7400"}, nil }}
		a := formAll(t, f, 2, 1, time.Minute)
		if a[0] == nil || len(a[0].Members) != 1 || a[1] != nil {
			t.Errorf("n1 agreed to %+v, n2 to %+v", a[0], a[1])
		}
	})
}

// TestJoinTriesAllAddressesOfAName: the first address of the name is a node that is in no cluster.
func TestJoinTriesAllAddressesOfAName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &formingNodes{servers: map[string]*HelloServer{}, dns: func(string) ([]string, error) { return []string{"n1:7400", "n2:7400"}, nil }}
		f.node(t, t.TempDir(), "n1", 0, nil)
		_, member := f.node(t, t.TempDir(), "n2", 0, nil)
		member.Admit = func(*Hello) Hello {
			return Hello{Self: member.Get().Self, Formed: true, Admitted: true, Agreed: &Agreement{ClusterID: "c1"}}
		}
		fm, h := f.node(t, t.TempDir(), "n3", 0, []string{"peers:7400"})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := fm.Run(ctx, h); err != nil || fm.Identity.ClusterID() != "c1" {
			t.Errorf("%v, in cluster %q", err, fm.Identity.ClusterID())
		}
	})
}

// TestFailedLookupsAreReportedOnce: at every try a name is looked up, and its failure is told when it begins.
func TestFailedLookupsAreReportedOnce(t *testing.T) {
	core, logs := observer.New(zap.DebugLevel)
	asked, fails := 0, true
	s := &Seeds{join: []string{"a:1", "b:1"}, lg: zap.New(core), lookup: func(_ context.Context, addr string) ([]string, error) {
		asked++
		if fails && addr == "a:1" {
			return nil, fmt.Errorf("no answer to question %d", asked)
		}
		return []string{addr}, nil
	}}
	for _, fails = range []bool{true, true, true, false, true} {
		want := candidates{Addrs: []string{"a:1", "b:1"}, nodes: 2}
		if fails {
			want = candidates{Addrs: []string{"b:1"}, nodes: 1, partial: true}
		}
		if got := s.Lookup(t.Context()); !slices.Equal(got.Addrs, want.Addrs) || got.nodes != want.nodes || got.partial != want.partial {
			t.Errorf("saw %+v, want %+v", got, want)
		}
	}
	if logs.Len() != 2 || asked != 10 {
		t.Errorf("%d lines for two failures, %d lookups", logs.Len(), asked)
	}
}
