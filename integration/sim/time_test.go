package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// shardOfTime is the one shard of the tests below.
const shardOfTime = 1

// lender makes sessions that end by time, and asks when they did.
type lender struct {
	t  *testing.T
	w  *World
	at *machine // the node that it uses: one that stays up, or comes back. The shard's first leader
}

// lending runs a test of time on a cluster of so many nodes.
func lending(t *testing.T, seed uint64, nodes int, fn func(l lender)) {
	bubble(t, seed, func(t *testing.T, o Options) {
		o.Shards, o.Nodes = shardOfTime, nodes
		w := formed(t, o)
		fn(lender{t, w, w.lead.latest(shardOfTime)})
		w.Close(true)
	})
}

// must waits for a state without which the test is none.
func (l lender) must(lack func() error) {
	l.t.Helper()
	if err := l.w.until(2*readyLimit, lack); err != nil {
		l.t.Fatal(err)
	}
}

// lend connects a client whose session ends so long after its connection. The connection ends when the caller
// wants, and has ended for the groups, too, when hangUp returns; it says when the session has to end.
func (l lender) lend(name string, expiry time.Duration) (hangUp func() (end time.Time)) {
	l.t.Helper()
	c := l.w.newClient(name)
	c.edit = func(ev *checker.Event, p *mqtt.Connect) {
		p.SessionExpiry = uint32(expiry / time.Second)
		ev.Expiry = p.SessionExpiry
	}
	var mc *mqttc.Client
	l.must(func() (err error) {
		mc, err = c.dial(context.Background(), l.at.id)
		return err
	})
	return func() time.Time {
		end := time.Now().Add(expiry)
		_ = mc.Close() // it never fails
		l.must(func() error {
			st, there, err := l.look(name)
			if err == nil && there && st.Connected {
				err = fmt.Errorf("%s is still connected", name)
			}
			return err
		})
		return end
	}
}

// look asks the groups for a session.
func (l lender) look(name string) (view.Session, bool, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return l.w.running(l.at).Session(ctx, name, false)
}

// ends wants a session to end when it has to: never before (I12), and so much later at most.
func (l lender) ends(name string, end time.Time, late time.Duration) {
	l.t.Helper()
	if err := l.w.until(time.Until(end)+late+readyLimit, func() error {
		_, there, err := l.look(name)
		if err == nil && there {
			err = fmt.Errorf("%s is still there", name)
		}
		return err
	}); err != nil {
		l.t.Error(err)
	}
	if off := time.Since(end); off < 0 || off > late {
		l.t.Errorf("%s ended %v after its time, want 0 to %v", name, off, late)
	}
}

// leads hands the shard to a node and waits until it leads.
func (l lender) leads(m *machine) {
	l.t.Helper()
	l.w.leads(l.t, shardOfTime, m)
}

// shard is what the node says of it.
func (l lender) shard() (view.Group, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for _, g := range l.w.running(l.at).Status(ctx).Groups {
		if g.ID == shardOfTime {
			return g, nil
		}
	}
	return view.Group{}, errors.New("the shard is not there")
}

// silent waits until the shard's log has had no new entry for so long.
func (l lender) silent(d time.Duration) {
	l.t.Helper()
	last, since := uint64(0), time.Now()
	l.must(func() error {
		g, err := l.shard()
		if err != nil {
			return err
		}
		if g.AppliedIndex != last {
			last, since = g.AppliedIndex, time.Now()
		}
		if spent := time.Since(since); spent < d {
			return fmt.Errorf("the log was silent for %v", spent)
		}
		return nil
	})
}

// again crashes nodes and starts them.
func (l lender) again(ms ...*machine) {
	l.t.Helper()
	l.w.Crash(false, 0, ms...)
	for _, m := range ms {
		l.w.Start(m)
	}
	l.must(l.w.WaitReady)
}

// others are the nodes beside the one that it uses.
func (l lender) others() []*machine {
	return slices.DeleteFunc(slices.Clone(l.w.nodes), func(m *machine) bool { return m == l.at })
}

const (
	// quiet is a silence that is longer than what may be lost of the time (I12), and shorter than the time
	// that a leader tells.
	quiet = 8 * time.Second
	// timely is how late what ends by time may end.
	timely = 2 * time.Second
)

// TestTimeOfARestartedReplica is I12 for a replica that starts again after a time in which its group had
// nothing to write, and leads then: it must know what time it is, and whoever leads after it must not know
// better.
func TestTimeOfARestartedReplica(t *testing.T) {
	lending(t, 95, 3, func(l lender) {
		long, hangUp := l.lend("long", time.Minute)(), l.lend("short", 30*time.Second)
		others := l.others()
		l.silent(quiet)
		l.again(others[0])
		l.leads(others[0])
		short := hangUp()
		l.leads(others[1])
		l.ends("short", short, timely)
		l.ends("long", long, timely)
	})
}

// TestTimeOfTheMinority is I12 when two of three nodes are away for a while: for those who come back time has
// stood still, and what they promise counts by their clock, also when the third leads, whose clock has gone
// on.
func TestTimeOfTheMinority(t *testing.T) {
	lending(t, 97, 3, func(l lender) {
		others := l.others()
		third, away := others[1], []*machine{l.at, others[0]}
		l.w.Crash(false, 0, away...)
		l.must(func() error {
			for _, c := range l.w.running(third).ReadyChecks() {
				if !c.OK {
					return nil
				}
			}
			return errors.New("the third does not miss the others")
		})
		l.w.fault("isolate " + third.id)
		l.w.cutPeers(third)
		for _, m := range away {
			l.w.Start(m)
		}
		hangUp := l.lend("c", 30*time.Second)
		l.w.Hub.HealAll()
		l.w.fault(healed)
		l.must(l.w.WaitReady)
		if l.w.lead.latest(shardOfTime) == third {
			l.t.Fatal("the third leads already")
		}
		end := hangUp()
		l.leads(third)
		l.ends("c", end, timely)
	})
}

// TestTimeOfANewReplica is I12 for a replica that was made from a log that had been silent, and leads at
// once.
func TestTimeOfANewReplica(t *testing.T) {
	lending(t, 98, 4, func(l lender) {
		end := l.lend("c", time.Minute)()
		g, err := l.shard()
		if err != nil {
			l.t.Fatal(err)
		}
		holds := func(m *machine) bool { return slices.Contains(g.Replicas, m.id) }
		others := l.others()
		leaves := others[slices.IndexFunc(others, holds)]
		comes := others[slices.IndexFunc(others, func(m *machine) bool { return !holds(m) })]
		l.silent(quiet)
		if _, err := l.w.running(l.at).RemoveNode(l.t.Context(), leaves.id, "", false); err != nil {
			l.t.Fatal(err)
		}
		l.must(func() error {
			if g, err = l.shard(); err == nil && !holds(comes) {
				err = fmt.Errorf("the replicas are on %v", g.Replicas)
			}
			return err
		})
		l.leads(comes)
		l.ends("c", end, timely)
	})
}

// TestTimeOfARestartedCluster is I12 when all replicas start again at a time: nobody is left who carried the
// clock, and what the log does not tell is lost. It tells the time though nothing happens.
func TestTimeOfARestartedCluster(t *testing.T) {
	lending(t, 96, 3, func(l lender) {
		end := l.lend("c", 3*time.Minute)()
		l.silent(quiet)
		first, err := l.shard()
		l.must(func() error {
			now, e := l.shard()
			if err = errors.Join(err, e); err == nil && now.AppliedIndex < first.AppliedIndex+4 {
				return fmt.Errorf("%d entries", now.AppliedIndex-first.AppliedIndex)
			}
			return err
		})
		l.again(l.w.nodes...)
		l.ends("c", end, 15*time.Second) // the silence, and the restart
	})
}

// TestTimeOfAWrongClock is I12 under F9: the shard's leader has a wall clock that is ten minutes ahead, then
// one that is as much behind. Nothing ends by it, neither while that node leads nor when another one does.
func TestTimeOfAWrongClock(t *testing.T) {
	lending(t, 94, 3, func(l lender) {
		long := l.lend("long", time.Minute)()
		l.at.skew.Store(int64(maxSkew))
		short := l.lend("short", 20*time.Second)()
		l.leads(l.others()[0])
		l.ends("short", short, timely)
		l.at.skew.Store(-int64(maxSkew))
		l.leads(l.at)
		l.ends("long", long, timely)
	})
}

// TestTimeOfARetainedMessage: who holds no replica of a shard asks what its time is. The group's time is not
// that of its wall clock, be it only because all nodes were away for a while.
func TestTimeOfARetainedMessage(t *testing.T) {
	const expiry = 60
	lending(t, 99, 4, func(l lender) {
		l.w.Crash(false, 0, l.w.nodes...)
		dark := time.Now()
		l.must(func() error {
			if d := time.Since(dark); d < 3*expiry/2*time.Second {
				return fmt.Errorf("the cluster was away for %v", d)
			}
			return nil
		})
		l.again(l.w.nodes...)
		l.showsDates()
		pub, err := l.w.newClient("p").dial(l.t.Context(), l.at.id)
		if err != nil {
			l.t.Fatal(err)
		}
		ack, err := pub.Publish(l.t.Context(), &mqtt.Publish{Topic: []byte("r"), Payload: []byte("x"), QoS: 1, Retain: true, HasExpiry: true, Expiry: expiry})
		if err != nil || ack.Code.Failed() {
			l.t.Errorf("publish: %v, %v", ack.Code, err)
		}
		_ = pub.Close() // it never fails
		for _, m := range l.w.nodes {
			l.getsRetained(m, expiry)
		}
	})
}

// showsDates wants the end of a session to be shown as a date, though the group is late.
func (l lender) showsDates() {
	l.t.Helper()
	for _, m := range l.w.nodes {
		m.skew.Store(0)
	}
	end := l.lend("dated", time.Minute)()
	st, there, err := l.look("dated")
	if err != nil || !there || st.ExpiresAt == nil {
		l.t.Errorf("the session: %+v, %v", st, err)
		return
	}
	if off := st.ExpiresAt.Sub(end); off.Abs() > timely {
		l.t.Errorf("the end of a session is shown %v beside it", off)
	}
}

// getsRetained wants a subscriber on a node to get the retained message with nearly all of its time left.
func (l lender) getsRetained(m *machine, expiry uint32) {
	l.t.Helper()
	c := l.w.newClient("s-" + m.id)
	c.transient = true
	got := make(chan uint32, 1)
	c.onPacket = func(_ int32, pk mqtt.Packet) {
		if p, ok := pk.(*mqtt.Publish); ok {
			got <- p.Expiry
		}
	}
	sub, err := c.dial(l.t.Context(), m.id)
	if err != nil {
		l.t.Fatal(err)
	}
	if _, err := sub.Subscribe(l.t.Context(), mqtt.SubscribeFilter{Filter: "r", QoS: 1}); err != nil {
		l.t.Error(err)
	}
	select {
	case left := <-got:
		if left < expiry-5 || left > expiry {
			l.t.Errorf("%s gives the message %d s, it has nearly %d", m.id, left, expiry)
		}
	case <-after(readyLimit):
		l.t.Errorf("%s takes the message for expired", m.id)
	}
	_ = sub.Close() // it never fails
}
