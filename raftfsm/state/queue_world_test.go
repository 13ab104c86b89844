package state_test

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

// jobWorker crashes, hangs or sends DISCONNECT at a job whose payload says so. A hung worker hangs at every job.
type jobWorker struct {
	w            *world
	ref          command.SessionRef
	expiryS      uint32
	window       uint16
	hung         bool
	quota, done  int // it sends DISCONNECT after quota jobs, unless that is 0
	sentTo       uint64
	hangingSince int64
}

func (k *jobWorker) step(outcome map[string]string) {
	sh := k.w.shardOf(k.ref.ClientID)
	if in, ok := sh.mach().Session(k.ref.SessionKey); !ok || !in.Connected {
		k.sentTo, k.hangingSince, k.done = 0, 0, 0
		k.ref.Epoch = sh.apply(conn(k.ref.ClientID, func(c *command.Connect) {
			c.ExpiryS, c.ReceiveMax, c.Incarnation = k.expiryS, k.window, k.w.nodeInc["n1"]
		}))[0].Epoch
		sh.apply(sub(k.ref, filters(2, jobQueue)...))
	}
	page, err := sh.mach().Fetch(k.ref, 0, int(k.window), 1<<20)
	if err != nil {
		k.w.t.Fatal(err)
	}
	if len(page.Deliveries) == 0 {
		sh.apply(ack(k.ref, page.Next-1))
		return
	}
	k.sentTo = max(k.sentTo, page.Deliveries[len(page.Deliveries)-1].Seq)
	switch job := string(page.Deliveries[0].Msg.Payload); {
	case k.hangingSince != 0:
		if k.w.now >= k.hangingSince+3000 {
			sh.apply(closedBy(k.ref, "ack_timeout", k.sentTo))
		}
	case !k.hung && (k.quota > 0 && k.done == k.quota || strings.HasPrefix(job, "exit")):
		sh.apply(closedBy(k.ref, "client", k.sentTo))
	case k.hung || strings.HasPrefix(job, "hang"):
		k.hangingSince = k.w.now
	case strings.HasPrefix(job, "crash"):
		sh.apply(closedBy(k.ref, "network", k.sentTo))
	default:
		outcome[job], k.done = "done", k.done+1
		sh.apply(ack(k.ref, k.sentTo, page.Deliveries[0].Seq))
	}
}

// carry is settle without the check that no message waits beside an idle member, which a resting one does.
func (w *world) carry() {
	for again := true; again; {
		again = false
		for _, sh := range w.shards {
			for len(sh.lost) > 0 {
				sh.hearOfLoss()
			}
			for _, to := range w.shards {
				again = sh.pump(to) || again
			}
		}
	}
	for _, sh := range w.shards {
		sh.tellDone()
	}
	w.checkHolds()
	checkTransfers(w.t, w.shards[0].mach(), w.shards[1].mach())
}

// collectDead notes the dead letters, and returns how many jobs are still queued.
func (w *world) collectDead(outcome map[string]string) (queued uint64) {
	for _, sh := range w.shards {
		for _, v := range sh.mach().Shares("", 100) {
			page, err := sh.reps[1].ReadQueue(state.QueueRef{Key: v.Filter, Dead: true}, 0, 100, 1<<20)
			if err != nil {
				w.t.Fatal(err)
			}
			for _, e := range page.Entries {
				outcome[string(e.Msg.Payload)] = "dead"
			}
			queued += v.Queue
		}
	}
	return queued
}

// The world compares a replica in memory with one that restarts, and checks the ledger, after every command.
func TestQueueOperationsDoNotDependOnStorage(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, 2, command.ShardSettings{ShareMaxMessages: 4, FeatureLevel: rapid.SampledFrom([]uint32{statetest.CurrentLevel, 24, 18}).Draw(t, "level")})
		sh := w.shardOf(jobQueue)
		k := &jobWorker{w: w, ref: command.SessionRef{SessionKey: key("w")}, window: 2, expiryS: uint32(5 * w.draw("persistent", 2))}
		options := command.QueueOptions{DeliveryLimit: 1, DeadLetterExpired: true, DeadLetterOverflow: true, DedupWindowS: 2}
		sh.apply(queueCmd(command.Queue{Op: command.QueueDeclare, Options: options}))
		for range 60 {
			switch w.draw("step", 8) {
			case 0, 1, 2:
				job := []string{"ok", "crash", "hang"}[w.draw("job", 3)]
				sh.apply(toStreams("job", job, expiry(uint32(w.draw("expiry", 9))), withPublisherID(fmt.Sprint(w.draw("ID", 20)))))
			case 3:
				k.step(map[string]string{})
			case 4:
				w.carry()
			case 5:
				w.tick(1500)
			case 6:
				op := command.QueueRemove + command.QueueOp(w.draw("operation", 3))
				page, _ := sh.mach().ReadQueue(state.QueueRef{Key: jobQueue, Dead: op != command.QueueRemove}, 0, 0, 0)
				sh.apply(queueCmd(command.Queue{Op: op, Inbox: page.Inbox, Seq: uint64(w.draw("message", int(page.End))), Until: page.End}))
			default:
				was := options
				options.AckTimeoutS, options.DeliveryLimit = uint32(w.draw("timeout", 3)), uint32(w.draw("limit", 3))
				sh.apply(queueCmd(command.Queue{Op: command.QueueChange, Options: options, Previous: was}))
			}
		}
		w.carry()
		for _, sh := range w.shards {
			(&rig{t: t, s: sh.reps[1], st: sh.st}).checkStore()
			if d := sh.mach().Ledger().Dropped; d != (state.Dropped{}) {
				t.Fatalf("dropped %+v", d)
			}
		}
	})
}
