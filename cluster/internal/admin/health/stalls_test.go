package health_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// write commits a message without recipients to shard 1.
func write(n *cluster.Node, size int, done func(error)) {
	n.Groups.Lane(1).Push(func(dst []byte) []byte {
		return command.AppendPublish(dst, &command.Publish{Message: make([]byte, size), Flags: command.ToInboxes})
	}, func(_ command.Result, _ uint64, err error) { done(err) })
}

func TestLaneThatHangsIsUnhealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, _ := simulated(t, func(*cluster.Config) {})
		time.Sleep(15 * time.Second)
		release := clustertest.HoldLane(nodes[2], 1)
		write(nodes[2], 10, func(error) {})
		time.Sleep(8 * time.Second)
		mentions(t, nodes[0].Status(t.Context()).Reasons, "")
		time.Sleep(5 * time.Second)
		mentions(t, nodes[0].Status(t.Context()).Reasons, "n3: alarm commit_stalled: writes from this node to shards [1]")
		release()
		time.Sleep(100 * time.Millisecond)
		mentions(t, nodes[0].Status(t.Context()).Reasons, "")
	})
}

// gatedGroup passes on one proposal for each value from gate.
type gatedGroup struct {
	*raftfsm.Group
	gate chan struct{}
}

func (g gatedGroup) Propose(entry []byte, done func(any, uint64, error)) {
	<-g.gate
	g.Group.Propose(entry, done)
}

func TestMergerThatHangsIsUnhealthyButASlowOneIsNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, _ := simulated(t, func(*cluster.Config) {})
		time.Sleep(15 * time.Second)
		synctest.Wait()
		gate := make(chan struct{})
		defer close(gate)
		for _, n := range nodes {
			if l := n.Groups.Leading(1); l != nil {
				l.Merger().Group = gatedGroup{n.Groups.Group(1), gate}
				l.Merger().Progress() // its lock orders the assignment before the merger's next use
			}
		}
		time.Sleep(25 * time.Second) // only the leader's own ticks wait
		mentions(t, nodes[0].Status(t.Context()).Reasons, "commit_stalled")
		for range 8 {
			write(nodes[0], 10, func(error) {})
			time.Sleep(2 * time.Second)
			gate <- struct{}{}
		}
		mentions(t, nodes[0].Status(t.Context()).Reasons, "")
	})
}

// wrongDNS resolves every name to one address once wrong is closed.
type wrongDNS struct {
	transport.Network
	addr  string
	wrong chan struct{}
}

func (d wrongDNS) Lookup(ctx context.Context, addr string) ([]string, error) {
	select {
	case <-d.wrong:
		return []string{d.addr}, nil
	default:
		return d.Network.Lookup(ctx, addr)
	}
}

func TestNamesThatLeadToAnotherNodeStopNoShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wrong := make(chan struct{})
		nodes, _ := simulated(t, func(cfg *cluster.Config) { cfg.Network = wrongDNS{cfg.Network, cfg.ClusterAddr, wrong} })
		time.Sleep(15 * time.Second)
		close(wrong)
		done := make(chan error, 1)
		write(nodes[0], 100_000, func(err error) { done <- err })
		time.Sleep(3 * time.Second)
		if len(done) == 0 || <-done != nil {
			t.Error("a large entry was not committed")
		}
		mentions(t, unsafeBecause(t, nodes[0], "n3"), "cannot open a new connection")
	})
}
