package state_test

import (
	"fmt"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// skipWorld has workers that acknowledge in any order, and never acknowledge every third job.
type skipWorld struct {
	queueWorld
	limit    uint32
	attempts map[string]uint32
}

// Replicas agree on timers and abandoned entries, no Tick repeats, and each job is done or has had all its attempts.
func TestAttemptsOfWorkersThatSkipJobs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		set := command.ShardSettings{}
		w := skipWorld{queueWorld: queueWorld{newWorld(t, 2, set), map[string]bool{}}, attempts: map[string]uint32{}}
		w.limit = uint32(2 + w.draw("limit", 2))
		o := command.QueueOptions{DeliveryLimit: w.limit, AckTimeoutS: 2, Prefetch: uint32(6 - w.draw("prefetch", 5))}
		w.shardOf(jobQueue).apply(queueCmd(command.Queue{Op: command.QueueDeclare, Options: o, Partitions: uint16(w.draw("partitions", 3)), Strategy: w.strategy()}))
		w.carry()
		for i := range 15 {
			topic, job := fmt.Sprint("job/", w.draw("topic", 5)), fmt.Sprint(i)
			w.open[job] = true
			for _, sh := range w.shards {
				sh.apply(toStreams(topic, job))
			}
		}
		workers, dead := make([]jobWorker, 1+w.draw("workers", 3)), map[string]string{}
		for round := 0; w.collectDead(dead) > 0; round++ {
			switch fault := w.draw("fault", 20); {
			case round == 500:
				t.Fatalf("stuck with %v", w.open)
			case round < 20 && fault == 17:
				w.shardOf(jobQueue).apply(queueCmd(command.Queue{Op: command.QueueChange, Options: o, Previous: o, Strategy: w.strategy()}))
			case round < 20 && fault == 18:
				w.kill("n1")
				w.carry()
			case round < 20 && fault == 19:
				w.restore()
			}
			for i := range workers {
				w.work(&workers[i], i)
			}
			if w.tick(900); round%2 == 0 || w.draw("delay", 2) == 0 {
				w.carry()
			}
		}
		for job := range w.open {
			if dead[job] == "" || w.attempts[job] != w.limit {
				t.Fatalf("job %s is %q after %d attempts", job, dead[job], w.attempts[job])
			}
		}
	})
}

func (w skipWorld) work(k *jobWorker, i int) {
	k.ref.SessionKey = key(fmt.Sprint("w", i))
	sh := w.shardOf(k.ref.ClientID)
	if in, ok := sh.mach().Session(k.ref.SessionKey); !ok || !in.Connected {
		k.sentTo, k.hangingSince = 0, w.now
		k.ref.Epoch = sh.apply(conn(k.ref.ClientID, func(c *command.Connect) {
			c.ExpiryS, c.ReceiveMax, c.Incarnation = uint32(i%2*3600), 1000, w.nodeInc["n1"]
		}))[0].Epoch
		sh.apply(sub(k.ref, filters(1, jobQueue)...))
	}
	page, _ := sh.reps[1].Fetch(k.ref, 0, 100, 1<<20)
	var good []state.Delivery
	for _, d := range page.Deliveries {
		job := string(d.Msg.Payload)
		if last, n := w.attempts[job], d.Msg.Attempt; !w.open[job] || n < last || n > min(last+1, w.limit) {
			w.t.Fatalf("job %s (open: %v) has attempt %d after %d", job, w.open[job], n, last)
		}
		w.attempts[job], k.sentTo = d.Msg.Attempt, max(k.sentTo, d.Seq)
		if n, _ := strconv.Atoi(job); n%3 != 0 {
			good = append(good, d)
		}
	}
	switch {
	case len(good) > 0:
		d := good[w.draw("job", len(good))]
		delete(w.open, string(d.Msg.Payload))
		sh.apply(ack(k.ref, k.sentTo, d.Seq))
		k.hangingSince = w.now
	case len(page.Deliveries) == 0:
		k.hangingSince = w.now
	case w.now > k.hangingSince+3000:
		sh.apply(closedBy(k.ref, "ack_timeout", k.sentTo))
	}
}
