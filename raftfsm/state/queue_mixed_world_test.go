package state_test

import (
	"fmt"
	"math"
	"testing"

	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

// queueWorld mixes a declared queue with operators, limits, ordinary subscriptions and a slow network.
type queueWorld struct {
	*world
	open map[string]bool // the jobs that must not disappear
}

// Replicas agree and the ledger balances after every command, and in the end each job is done or dead.
func TestQueueLosesNothingWhenFeaturesMeet(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		set := drawSettings(t)
		set.KeptOverflow = command.OverflowRefuse
		set.FeatureLevel = rapid.SampledFrom([]uint32{statetest.CurrentLevel, 24, 20, 18}).Draw(t, "level")
		w := queueWorld{newWorld(t, 2, set), map[string]bool{}}
		o := w.options()
		w.shardOf(jobQueue).apply(queueCmd(command.Queue{Op: command.QueueDeclare, Options: o, Partitions: uint16(w.draw("partitions", 3)), Strategy: w.strategy()}))
		w.carry()
		for i := range 3 {
			w.clients = append(w.clients, &worldClient{w: w.world, id: fmt.Sprint("w", i)})
		}
		for range 60 {
			if w.draw("upgrade", 30) == 29 { // one shard at a time
				set.FeatureLevel = statetest.CurrentLevel
				w.shards[w.draw("shard", 2)].apply(configureCmd(set))
			}
			w.disturb(&o)
			w.serve(w.clients[w.draw("client", 3)], w.draw("outcome", 11))
		}
		dead := map[string]string{}
		for round := 0; w.collectDead(dead) > 0; round++ {
			if round == 200 {
				t.Fatalf("stuck with %v in %+v and %+v", w.open, w.shards[0].mach().Shares("", 9), w.shards[1].mach().Shares("", 9))
			}
			for _, c := range w.clients {
				w.serve(c, 0)
			}
			w.carry()
			w.advance()
		}
		for job := range w.open {
			if dead[job] == "" {
				t.Fatalf("job %s is lost", job)
			}
		}
	})
}

func (w queueWorld) options() command.QueueOptions {
	limit := w.draw("limit", 3)
	return command.QueueOptions{
		DeliveryLimit: uint32(limit), AckTimeoutS: uint32(max(1-limit, w.draw("timeout", 3))),
		DeadLetterExpired: true, DeadLetterOverflow: w.draw("overflow", 2) == 0,
		Prefetch: uint32(w.draw("prefetch", 4)), DeadLetterRejected: true,
	}
}

func (w queueWorld) strategy() command.ShareStrategy {
	return command.ShareHashTopic - command.ShareStrategy(w.draw("strategy", 4))
}

func (w queueWorld) advance() {
	w.now += 1000
	for _, sh := range w.shards {
		sh.apply(tick)
	}
}

func (w queueWorld) disturb(o *command.QueueOptions) {
	switch what := w.draw("what", 20); {
	case what < 6:
		w.pubs++
		job, expiryS := fmt.Sprint(w.pubs), uint32(w.draw("expiry", 3))
		edit := func(m *command.Message) { m.HasExpiry, m.Expiry = expiryS > 0, expiryS }
		w.open[job] = true
		for _, sh := range w.shards {
			sh.apply(toStreams(fmt.Sprint("job/", w.pubs%4), job, edit), pub("other", "", byte(what%2), edit))
		}
	case what < 10:
		w.carry()
	case what < 13:
		for w.shards[w.draw("from", 2)].pump(w.shards[w.draw("to", 2)]) {
		}
	case what < 15:
		w.advance()
	case what == 15:
		was := *o
		*o = w.options()
		w.shardOf(jobQueue).apply(queueCmd(command.Queue{Op: command.QueueChange, Previous: was, Options: *o, Strategy: w.strategy()}))
	case what == 16:
		w.kill("n1")
	case what == 17:
		w.restore()
	default:
		w.operate(w.shards[what%2], command.QueueRemove+command.QueueOp(w.draw("operation", 3)))
	}
}

func (w queueWorld) operate(sh *worldShard, op command.QueueOp) {
	for _, v := range sh.mach().Shares("", 9) {
		page, _ := sh.reps[1].ReadQueue(state.QueueRef{Key: v.Filter, Dead: op != command.QueueRemove}, 0, 100, 1<<20)
		c := command.Queue{Key: v.Filter, Op: op, Inbox: page.Inbox, Seq: uint64(w.draw("seq", int(page.End))), Until: math.MaxUint64}
		for _, e := range page.Entries {
			if op != command.QueueRetry && e.Member == "" && (c.Seq == 0 || c.Seq == e.Seq) {
				delete(w.open, string(e.Msg.Payload))
			}
		}
		sh.apply(command.AppendQueue(nil, &c))
	}
}

// serve lets a worker handle its oldest message. With outcome 0 it succeeds.
func (w queueWorld) serve(c *worldClient, outcome int) {
	sh := c.shard()
	if !c.connected {
		c.connect(c.id != "w0", false)
		sh.apply(sub(c.ref, filters(1, jobQueue, "other")...))
	}
	page, err := sh.reps[1].Fetch(c.ref, 0, c.rm, 1<<20)
	if err != nil {
		w.t.Fatal(err)
	}
	if len(page.Deliveries) == 0 {
		if page.Clamped {
			sh.apply(ack(c.ref, page.Next-1))
		}
		return
	}
	d, sentTo := page.Deliveries[0], page.Deliveries[len(page.Deliveries)-1].Seq
	switch outcome {
	case 1, 2, 3:
		sh.apply(closedBy(c.ref, []string{"network", "ack_timeout", "keep_alive"}[outcome-1], sentTo))
		c.connected = false
	case 4:
		sh.apply(tooLarge(c.ref, d.Seq))
	case 5:
		sh.apply(command.AppendGiveBack(nil, &command.GiveBack{Ref: c.ref, Seqs: command.AppendSeq(nil, d.Seq)}), ack(c.ref, 0, d.Seq))
	case 6:
		sh.apply(command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: c.ref, Filters: []string{jobQueue}}), closedBy(c.ref, "client", sentTo))
		c.connected = false
	case 7:
		sh.apply(ackFailed(c.ref, d.Seq, command.FailedRejected))
	case 8: // it skips the others
		d = page.Deliveries[len(page.Deliveries)-1]
		fallthrough
	default:
		delete(w.open, string(d.Msg.Payload))
		sh.apply(ack(c.ref, sentTo, d.Seq))
	}
}
