package sim

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// partition cuts nodes off from all others for a while.
func (l lender) partition(d time.Duration, ms ...*machine) {
	for _, m := range ms {
		l.w.fault("isolate " + m.id)
		l.w.cutPeers(m)
	}
	time.Sleep(d)
	l.w.Hub.HealAll()
	l.w.fault(healed)
	l.must(l.w.WaitReady)
}

// TestTimeWithoutAQuorum is U3: a partition does not count although all processes keep running, but the idle time
// before it does.
func TestTimeWithoutAQuorum(t *testing.T) {
	const outage = 25 * time.Second
	lending(t, 93, 3, func(l lender) {
		end := l.lend("c", 20*time.Second)()
		l.silent(quiet)
		l.partition(outage, l.w.nodes...)
		l.ends("c", end.Add(outage-heartbeat), 2*timely)
	})
}

// TestTimeWithoutTheControlGroup is U3 for a shard that keeps its quorum while no node can serve clients.
func TestTimeWithoutTheControlGroup(t *testing.T) {
	const outage = 15 * time.Second
	lending(t, 92, 5, func(l lender) {
		var shard, control []string
		l.must(func() error {
			groups := l.w.running(l.at).Status(l.t.Context()).Groups
			if control, shard = groups[0].Replicas, groups[shardOfTime].Replicas; len(control) <= len(shard) {
				return errors.New("the control group has no more voters than the shard")
			}
			return nil
		})
		end := l.lend("c", 10*time.Second)()
		others := l.others()
		stays := slices.IndexFunc(others, func(m *machine) bool { return slices.Contains(shard, m.id) })
		l.partition(outage, slices.Delete(others, stays, stays+1)...)
		l.ends("c", end.Add(outage-time.Second), 3*timely)
	})
}

// TestTimeOfRepeatedElections shows that an idle shard loses no time when its leader changes.
func TestTimeOfRepeatedElections(t *testing.T) {
	lending(t, 91, 3, func(l lender) {
		end := l.lend("c", 25*time.Second)()
		for i := 0; time.Until(end) > 4*time.Second; i++ {
			time.Sleep(2 * time.Second)
			l.leads(l.w.nodes[i%len(l.w.nodes)])
		}
		l.ends("c", end, timely/2)
	})
}

// TestTimeOfARestore is I12 for the backup of a cluster that was once switched off. The wall clocks of the nodes
// that write and restore it are wrong, each in the direction that makes the backup seem older.
func TestTimeOfARestore(t *testing.T) {
	lending(t, 90, 3, func(old lender) {
		t, w := old.t, old.w
		w.Crash(false, 0, w.nodes...)
		time.Sleep(2 * time.Minute)
		old.again(w.nodes...)
		w.skewFirst(-maxSkew)
		n, life := w.running(w.nodes[0]), uint32(60)
		sessionEnd, messageEnd := old.lend("c", 15*time.Second)(), time.Now().Add(time.Duration(life)*time.Second)
		m := view.Message{Topic: "r", Payload: "x", QoS: 1, Retain: true, Properties: view.Properties{ExpiryS: &life}}
		_, err := n.BeginPublish(t.Context(), &m)()
		old.silent(quiet)
		var backup bytes.Buffer
		if err = errors.Join(err, n.Backup(t.Context(), &backup, func(view.BackupInfo) error { return nil })); err != nil {
			t.Fatal(err)
		}
		sessionLeft := time.Until(sessionEnd)
		w.Crash(false, 0, w.nodes...)
		time.Sleep(30 * time.Second)

		o := w.opt
		o.Dir = t.TempDir()
		w = formed(t, o)
		defer w.Close(true)
		w.skewFirst(maxSkew)
		l, sessionEnd := lender{t, w, w.nodes[1]}, time.Now().Add(sessionLeft)
		if err := errors.Join(w.restore(backup.Bytes()), w.WaitReady()); err != nil {
			t.Fatal(err)
		}
		l.ends("c", sessionEnd, timely)
		l.must(func() error {
			_, there, err := w.running(l.at).RetainedMessage(t.Context(), "r", false)
			if there {
				return errors.New("the message is still retained")
			}
			return err
		})
		if off := time.Since(messageEnd); off < 0 || off > timely {
			t.Errorf("I12: the message expired %v after its time, want 0 to %v", off, timely)
		}
	})
}

// skewFirst makes the wall clock of the first node wrong, and the others right.
func (w *World) skewFirst(d time.Duration) {
	for _, m := range w.nodes {
		m.skew.Store(0)
	}
	w.nodes[0].skew.Store(int64(d))
}

// TestTimeWithAQuorum shows that the time runs wherever the shard and the control group both have a quorum.
func TestTimeWithAQuorum(t *testing.T) {
	for name, c := range map[string]struct {
		nodes int
		fault func(w *World)
	}{
		"single node": {1, func(*World) {}},
		"distant nodes": {3, func(w *World) {
			for _, a := range w.nodes {
				for _, b := range w.nodes {
					w.Hub.SetDelay(a.id, b.id, 130*time.Millisecond, 20*time.Millisecond)
				}
			}
		}},
		"no link between the leaders": {3, func(w *World) {
			w.disableRemedies()
			time.Sleep(time.Second) // until every node has the setting
			w.failLink(w.nodes[1], w.nodes[2], true)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 89, func(t *testing.T, o Options) {
				o.Shards, o.Nodes = shardOfTime, c.nodes
				w := formedWithDefaults(t, o, nil)
				l := lender{t, w, w.nodes[0]}
				time.Sleep(5 * time.Second)
				w.leads(t, 0, w.nodes[1%c.nodes])
				l.leads(w.nodes[2%c.nodes])
				end := l.lend("c", 30*time.Second)()
				c.fault(w)
				l.ends("c", end, timely)
			})
		})
	}
}
