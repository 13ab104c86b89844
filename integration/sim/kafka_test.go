package sim

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
)

// TestKafkaUnderFaults runs a group of two members under the faults of TestSeeds, while one shard is split into three.
// Even seeds have link failures. The variables of TestSeeds select the seeds.
func TestKafkaUnderFaults(t *testing.T) {
	newSeedRun(t, 4).all(t, func(t *testing.T, o Options) *checker.Report {
		o.Shards, o.GrowTo, o.UnevenDisks, o.mix.links = 1, 3, true, o.Seed%2 == 0
		r, group := newKafkaRig(t, o), newKafkaReader()
		w := r.w()
		r.join(group, "a", nil, nil)
		r.join(group, "b", nil, nil)
		stop := r.publishSteadily()
		r.awaitProgress(group)
		r.auditSteadily()
		for range 3 { // a client backs off for seconds, and would sit out one long period of faults
			w.disturb(time.Now().Add(faultTime / 2))
			w.Heal()
			r.awaitProgress(group)
		}
		r.await("the splits finish", func() error {
			if err := w.splits.atRest(); err != nil || w.shards() == o.GrowTo {
				return err
			}
			_, err := w.runningNodes()[0].Grow(r.running, uint32(o.GrowTo), view.SplitOptions{})
			return fmt.Errorf("the cluster has %d shards: %w", w.shards(), err)
		})
		r.awaitProgress(group)
		stop()
		r.await("the group reads everything", func() error { return r.missing(group, 0) })
		auditor := r.client("auditor", nil)
		r.await("the last audit", func() error { return r.audit(auditor) })
		r.readOn(newKafkaReader(), 0)
		t.Logf("%d messages, %d repeated, %d splits", len(r.acked), group.repeats, w.splits.count("committed"))
		return nil
	})
}

// TestKafkaGroupResumesInTime crashes nodes under a group, with the default timeouts of the cluster and of franz-go.
func TestKafkaGroupResumesInTime(t *testing.T) {
	const (
		limit = 15 * time.Second
		// healthCheck is when the load balancer closes the connections to a node that has lost power.
		healthCheck = 3 * time.Second
	)
	for _, victim := range []string{"coordinator", "node of a member", "coordinator with a member", "all nodes"} {
		for _, power := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/power=%v", victim, power), func(t *testing.T) {
				bubble(t, 851, func(t *testing.T, o Options) {
					o.Configure = productionTiming
					r, group := newKafkaRig(t, o), newKafkaReader()
					w, operator := r.w(), r.client("operator", nil)
					r.await("create the group", func() error { return r.commit(operator, kafkaGroup, "", -1, 1) })
					coordinator := r.coordinator(kafkaGroup)
					others := w.without(coordinator)
					first, dead := others[0], []*machine{coordinator}
					switch victim {
					case "node of a member":
						dead = others[:1]
					case "coordinator with a member":
						first = coordinator
					case "all nodes":
						dead = w.nodes
					}
					r.join(group, "a", first, nil)
					r.join(group, "b", others[1], nil)
					stop := r.publishSteadily()
					r.awaitMembers(operator, 2)
					r.awaitProgress(group)

					crashed := time.Now()
					w.Crash(power, 0, dead...)
					r.clients.Go(func() {
						time.Sleep(healthCheck)
						for _, m := range dead {
							w.Hub.Reset("host-a", m.id)
							w.Hub.Reset("host-b", m.id)
						}
					})
					if len(dead) > 1 {
						w.Heal()
					}
					r.awaitProgress(group)
					took := time.Since(crashed)
					if t.Logf("the group resumed after %v", took.Round(100*time.Millisecond)); took > limit {
						t.Errorf("the group resumed after %v, want at most %v", took, limit)
					}
					stop()
					r.await("the group reads everything", func() error { return r.missing(group, 0) })
				})
			})
		}
	}
}

func (w *World) without(except ...*machine) []*machine {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(m *machine) bool { return slices.Contains(except, m) })
}

// TestKafkaCommitSurvivesPowerLoss takes the power from all nodes at the moment at which a commit is answered.
func TestKafkaCommitSurvivesPowerLoss(t *testing.T) {
	bubble(t, 852, func(t *testing.T, o Options) {
		o.Fsync = 5 * time.Millisecond
		r := newKafkaRig(t, o)
		r.publish(r.running, 4*kafkaTopics, time.Millisecond)
		for i, m := range r.w().nodes {
			cl, want := r.client("committer", m), int64(2+i)
			r.await("commit", func() error { return r.commit(cl, kafkaGroup, "", -1, want) })
			r.w().Crash(true, 0, r.w().nodes...)
			r.w().Heal()
			r.wantOffsets(cl, kafkaGroup, want)
		}
	})
}

// TestKafkaAcrossRestores restores one backup twice, under a running group and a consumer that keeps its own
// offsets. Both have read beyond the backup, and must get all new messages each time.
func TestKafkaAcrossRestores(t *testing.T) {
	bubble(t, 853, func(t *testing.T, o Options) {
		r, group, keeper := newKafkaRig(t, o), newKafkaReader(), newKafkaReader()
		operator := r.client("operator", nil)
		r.join(group, "a", nil, nil)
		r.join(group, "b", nil, nil)
		r.awaitMembers(operator, 2)
		round := func(count int) {
			t.Helper()
			from := len(r.acked)
			r.publish(r.running, count, 10*time.Millisecond)
			r.await("the group reads the new messages", func() error { return r.missing(group, from) })
			r.readOn(keeper, from)
		}
		round(3 * kafkaTopics)
		r.await("commit for a group that rests", func() error { return r.commit(operator, "resting", "", -1, 2) })
		var backup bytes.Buffer
		if err := r.w().runningNodes()[0].Backup(t.Context(), &backup, func(view.BackupInfo) error { return nil }); err != nil {
			t.Fatal(err)
		}
		backedUp := slices.Clone(r.acked)
		round(3 * kafkaTopics)
		for range 2 {
			r.restore(backup.Bytes())
			r.acked = slices.Clone(backedUp)
			round(5 * kafkaTopics)
			r.wantOffsets(operator, "resting", 2)
			r.readOn(newKafkaReader(), 0)
		}
	})
}

// restore loses the cluster, and restores a backup into a new one. The clients reach it when that is done.
func (r *kafkaRig) restore(backup []byte) {
	old := r.w()
	old.Crash(false, 0, old.nodes...)
	old.Close(false)
	o := old.opt
	o.Dir = r.t.TempDir()
	w := formed(r.t, o)
	w.failures = append(w.failures, old.failures...)
	err := w.restore(backup)
	r.world.Store(w)
	if err != nil {
		r.t.Fatalf("restore: %v", err)
	}
	r.await("the restored cluster is ready", w.ready)
}
