package lag_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
)

// rig is a cluster of three nodes with the stream s.
type rig struct {
	*testing.T
	nodes []*cluster.Node
}

func newRig(t *testing.T, partitions int, change func(*cluster.Config)) *rig {
	r := &rig{T: t}
	r.nodes, _ = clustertest.Form(t, 3, func(cfg *cluster.Config) {
		cfg.Settings.Shards = 3
		change(cfg)
	})
	r.must(r.nodes[0].CreateStream(t.Context(), view.NewStream{Name: "s", Filter: "t/#", Partitions: partitions, MaxAgeS: 60}))
	return r
}

func (r *rig) must(_ any, err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) offline(id, filter string) {
	c := clustertest.Dial(r.T, r.nodes[0], id, false, nil)
	clustertest.Subscribe(r, c, filter, 1)
	r.must(nil, c.Close())
}

// connect adds a clean session. A stuck one acknowledges nothing.
func (r *rig) connect(id, filter string, stuck bool) *mqttc.Client {
	opt := mqttc.Options{URL: "mqtt://" + r.nodes[1].Addrs().MQTT, ClientID: id, Clean: true, ManualAck: stuck}
	c, err := clustertest.Connect(r.Context(), r.T, opt)
	r.must(nil, err)
	r.Cleanup(c.Abort)
	clustertest.Subscribe(r, c, filter, 1)
	return c
}

func (r *rig) publish(n int) {
	c := clustertest.Dial(r.T, r.nodes[0], "publisher", true, nil)
	defer c.Abort()
	for i := range n {
		clustertest.Publish(r, c, fmt.Sprint("t/", i), "x", 1)
	}
}

func (r *rig) show() view.Stream {
	s, err := r.nodes[0].StreamOf(r.Context(), "s")
	r.must(nil, err)
	return s
}

func (r *rig) wantReaders(want ...string) {
	r.Helper()
	s := r.show()
	got := s.ReadersUnknown
	for _, x := range s.Readers {
		if x.Lag == nil {
			r.Fatalf("the lag of %s is unknown", x.Name)
		}
		got = append(got, fmt.Sprintf("%s %s connected=%t lag=%d missed=%d", x.Kind, x.Name, x.Connected, *x.Lag, *x.Missed))
	}
	if !slices.Equal(got, want) {
		r.Errorf("got readers %q, want %q", got, want)
	}
}

// sum adds up a gauge over the nodes.
func (r *rig) sum(name string) (got float64, series int) {
	r.Helper()
	for _, n := range r.nodes {
		families, err := n.Cfg.Registerer.(prometheus.Gatherer).Gather()
		r.must(nil, err)
		for _, f := range families {
			for _, m := range f.GetMetric() {
				if f.GetName() == name {
					got, series = got+m.GetGauge().GetValue(), series+1
				}
			}
		}
	}
	return got, series
}

// wantSum checks the sum of a metric of streams, and returns the number of its series.
func (r *rig) wantSum(name string, want float64) int {
	r.Helper()
	got, series := r.sum("flotilla_stream_" + name)
	if got != want {
		r.Errorf("%s: got %v, want %v", name, got, want)
	}
	return series
}

func (r *rig) wantWarning(want string) {
	r.Helper()
	s := r.nodes[2].Status(r.Context())
	if got := strings.Join(s.Hints, "\n"); !s.Healthy || strings.Contains(got, "stream_reader_at_risk") != (want != "") || !strings.Contains(got, want) {
		r.Errorf("got hints %q and reasons %q, want %q in a healthy cluster", got, s.Reasons, want)
	}
}

func TestWarningPrecedesTheLoss(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newRig(t, 3, func(*cluster.Config) {})
		r.offline("away", "$stream/s")
		r.offline("picky", "$stream/s/t/other")
		r.connect("quick", "$stream/s", false)
		stuck := r.connect("stuck", "$stream/s", true)
		r.publish(9)
		time.Sleep(15 * time.Second)
		r.wantReaders("persistent away connected=false lag=9 missed=0", "clean stuck connected=true lag=9 missed=0",
			"persistent picky connected=false lag=0 missed=0", "clean quick connected=true lag=0 missed=0")
		if age := *r.show().Readers[0].LagS; age < 15 || age > 17 {
			t.Errorf("got an age of %v s, want 15", age)
		}
		r.wantSum("readers", 4)
		r.wantSum("reader_lag_messages", 18)
		r.wantWarning("")

		stuck.Abort()
		time.Sleep(40 * time.Second)
		r.wantWarning(`is about to overtake client "away"`)
		r.wantSum("readers_at_risk", 1)
		r.wantSum("reader_missed_messages", 0)

		time.Sleep(15 * time.Second)
		r.wantWarning(`has overtaken client "away"`)
		r.wantReaders("persistent away connected=false lag=0 missed=9", "persistent picky connected=false lag=0 missed=9",
			"clean quick connected=true lag=0 missed=0")

		r.must(nil, r.nodes[0].DeleteStream(t.Context(), "s"))
		time.Sleep(5 * time.Second) // a reader that is still connected would follow the new stream
		r.must(r.nodes[0].CreateStream(t.Context(), view.NewStream{Name: "s", Filter: "t/#", Partitions: 3}))
		time.Sleep(10 * time.Second)
		r.wantReaders()
		r.wantSum("readers", 0)
		r.wantWarning("")
	})
}

func TestListsHaveTheWorstReadersAndATotal(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newRig(t, 1, func(*cluster.Config) {})
		r.offline("worst", "$stream/s")
		r.publish(2)
		for i := range 109 {
			r.offline(fmt.Sprint("c", i), "$stream/s")
		}
		time.Sleep(10 * time.Second)
		if s := r.show(); s.ReaderCount != 110 || len(s.Readers) != 100 || s.Readers[0].Name != "worst" {
			t.Errorf("got %d of %d readers, want 100 of 110 with the worst first", len(s.Readers), s.ReaderCount)
		}
		r.wantSum("readers", 110)
		series := r.wantSum("reader_lag_messages", 2)
		if r.wantSum("omitted_readers", float64(110-series)); series > 60 {
			t.Errorf("got %d series, want at most 20 on each node", series)
		}
	})
}

func TestUnreachableShardIsUnknown(t *testing.T) {
	for _, lost := range []string{"partition", "session"} {
		clustertest.SimulateSubtest(t, lost, func(t *testing.T) {
			r := newRig(t, 1, func(cfg *cluster.Config) { cfg.Settings.Replicas = 1 })
			n, id := r.nodes[0], "c"
			nodeOf := func(key string) string { return n.Groups.View().Placement[n.Gateway.ShardOf("", key)][0] }
			for i := 0; i < 100 && nodeOf(id) == nodeOf(router.StreamKey("s")); i++ {
				id += "c"
			}
			r.offline(id, "$stream/s")
			r.publish(2)
			victim := nodeOf(map[string]string{"partition": router.StreamKey("s"), "session": id}[lost])
			shard := n.Gateway.ShardOf("", id)
			i := slices.IndexFunc(r.nodes, func(n *cluster.Node) bool { return n.ID() == victim })
			clustertest.Stop(t, r.nodes[i])
			r.nodes = slices.Delete(slices.Clone(r.nodes), i, i+1)
			time.Sleep(15 * time.Second)
			if r.wantSum("reader_lag_messages", 0) != 0 {
				t.Error("an unknown lag has a series")
			}
			if lost == "partition" {
				r.wantSum("readers_unknown", 1)
			} else {
				r.wantReaders(fmt.Sprint("shard ", shard))
			}
		})
	}
}

func TestGroupIsOneReader(t *testing.T) {
	for _, queues := range []int{1, 2, 3} {
		clustertest.SimulateSubtest(t, fmt.Sprint(queues), func(t *testing.T) {
			r := newRig(t, 3, func(*cluster.Config) {})
			r.must(r.nodes[0].DeclareQueue(t.Context(), view.NewQueue{Name: "g", Stream: "s", Partitions: queues}))
			r.publish(9)
			time.Sleep(52 * time.Second)
			r.wantReaders("group g connected=false lag=9 missed=0")
			r.wantSum("reader_lag_messages", 9)
			r.wantWarning(`is about to overtake group "g"`)

			time.Sleep(12 * time.Second)
			r.wantReaders("group g connected=false lag=0 missed=9")
			r.publish(4)
			r.connect("worker", "$share/g/t/#", true)
			time.Sleep(55 * time.Second)
			r.wantReaders("group g connected=true lag=4 missed=9")
			r.wantWarning("") // its queue has the messages
			if age := *r.show().Readers[0].LagS; age < 55 || age > 57 {
				t.Errorf("got an age of %v s, want 55", age)
			}
			r.must(nil, r.nodes[0].DeleteStream(t.Context(), "s"))
			time.Sleep(15 * time.Second)
			r.wantSum("readers_unknown", 1)
		})
	}
}

func TestBacklogOfAGroupIsItsWholeLag(t *testing.T) {
	for _, queues := range []int{1, 2, 3} {
		clustertest.SimulateSubtest(t, fmt.Sprint(queues), func(t *testing.T) {
			r := newRig(t, 3, func(*cluster.Config) {})
			want := func(messages, leastAge float64) {
				t.Helper()
				time.Sleep(15 * time.Second)
				got, _ := r.sum("flotilla_share_backlog_messages")
				if age, _ := r.sum("flotilla_share_oldest_message_age_seconds"); got != messages || age < leastAge || messages == 0 && age > 0 {
					t.Errorf("got %v messages and an age of %v s, want %v and at least %v s", got, age, messages, leastAge)
				}
			}
			r.must(r.nodes[0].DeclareQueue(t.Context(), view.NewQueue{Name: "g", Stream: "s", Partitions: queues}))
			r.publish(9)
			want(9, 5) // all are in the stream
			stuck := r.connect("stuck", "$share/g/t/#", true)
			want(9, 20) // all are in the queue
			r.must(nil, stuck.Close())
			time.Sleep(time.Second)
			r.publish(4)
			want(13, 35)
			r.connect("worker", "$share/g/t/#", false)
			want(0, 0)
		})
	}
}

func TestUnfinishedRestoreOfAStreamRaisesAnAlarm(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n := newRig(t, 1, func(*cluster.Config) {}).nodes[0]
		stream := &view.ImportStream{NewStream: view.NewStream{Name: "old", Filter: "a"}}
		for _, stream.Finish = range []bool{false, true} {
			if _, err := n.ImportData(t.Context(), view.Import{Source: "x", FromBackup: true, Entries: []view.ImportEntry{{Stream: stream}}}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
			if hints := strings.Join(n.Status(t.Context()).Hints, "\n"); strings.Contains(hints, "stream_restoring: stream old") == stream.Finish {
				t.Errorf("finished %t: %q", stream.Finish, hints)
			}
		}
	})
}
