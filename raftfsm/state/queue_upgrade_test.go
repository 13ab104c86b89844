package state_test

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

// Below feature level 20, jobs that hang a worker and jobs that make it exit can keep each other's failures from
// counting. Whatever those rules leave behind, every job ends soon after the level rises.
func TestUpgradeEndsTheRetriesOfBadJobs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		set := command.ShardSettings{FeatureLevel: 18}
		w := newWorld(t, 2, set)
		w.shardOf(jobQueue).apply(queueCmd(command.Queue{
			Op: command.QueueDeclare, Partitions: uint16(w.draw("partitions", 4)), Strategy: command.ShareStrategy(w.draw("strategy", 4)),
			Options: command.QueueOptions{AckTimeoutS: 3, DeliveryLimit: uint32(1 + w.draw("limit", 2))},
		}))
		w.carry()
		var workers []*jobWorker
		for i := range 1 + w.draw("workers", 3) {
			workers = append(workers, &jobWorker{
				w: w, ref: command.SessionRef{SessionKey: key(fmt.Sprint("w", i))}, hung: i == 1,
				expiryS: uint32(3600 * w.draw("persistent", 2)), window: uint16(1 + w.draw("window", 5)),
			})
		}
		jobs := rapid.Permutation([]string{"ok0", "ok1", "hang2", "crash3", "hang4", "exit5"}).Draw(t, "jobs")
		for _, job := range jobs {
			for _, sh := range w.shards {
				sh.apply(toStreams("job/"+job, job))
			}
		}
		got, upgradeAt := map[string]string{}, w.draw("upgrade", 40)
		set.FeatureLevel = statetest.CurrentLevel
		for round := 0; w.collectDead(got) > 0; round++ {
			if i := round - upgradeAt; i >= 0 && i < len(w.shards) {
				w.shards[i].apply(configureCmd(set))
			} else if i > 200 {
				t.Fatalf("of %v, only %v have ended", jobs, got)
			}
			for _, k := range workers {
				k.step(got)
			}
			w.carry()
			w.tick(1000)
		}
		for _, job := range jobs {
			// The hung worker can get the last attempt of a good job.
			mustSucceed := strings.HasPrefix(job, "ok") && len(workers) == 1
			if got[job] == "" || mustSucceed && got[job] != "done" {
				t.Fatalf("job %s has the wrong outcome in %v", job, got)
			}
		}
	})
}
