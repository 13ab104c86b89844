package state_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Workers join, leave and crash at bad jobs. Each bad job runs exactly as often as the limit says, every good one is done,
// and a topic is with one worker at a time and is finished in order.
func TestAttemptsAndOrderWhileWorkersChange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, 2, command.ShardSettings{})
		o := command.QueueOptions{DeliveryLimit: uint32(2 + w.draw("limit", 2)), Prefetch: uint32(2 + w.draw("prefetch", 4))}
		w.shardOf(jobQueue).apply(queueCmd(command.Queue{
			Op: command.QueueDeclare, Options: o, Partitions: uint16(w.draw("partitions", 3)), Strategy: command.ShareHashTopic,
		}))
		w.carry()
		good, runs := map[string][]string{}, map[string]uint32{}
		for i := range 16 {
			topic, job := fmt.Sprint("job/", w.draw("topic", 4)), fmt.Sprint("ok", i)
			if w.draw("bad", 5) == 4 {
				job = fmt.Sprint("bad", i)
			} else {
				good[topic] = append(good[topic], job)
			}
			for _, sh := range w.shards {
				sh.apply(toStreams(topic, job))
			}
		}
		refs, dead := make([]command.SessionRef, 3), map[string]string{}
		for round := 0; w.collectDead(dead) > 0; round++ {
			if round == 500 {
				t.Fatalf("stuck with %v", good)
			}
			holder := map[string]int{}
			for i := range min(1+round/2, len(refs)) {
				ref := &refs[i]
				ref.SessionKey = key(fmt.Sprint("w", i))
				sh := w.shardOf(ref.ClientID)
				if in, ok := sh.mach().Session(ref.SessionKey); !ok || !in.Connected {
					ref.Epoch = sh.apply(conn(ref.ClientID, func(c *command.Connect) {
						c.ExpiryS, c.ReceiveMax, c.Incarnation = uint32(i%2*3600), 1000, w.nodeInc["n1"]
					}))[0].Epoch
					sh.apply(sub(*ref, filters(1, jobQueue)...))
				}
				page, _ := sh.mach().Fetch(*ref, 0, 100, 1<<20)
				for _, d := range page.Deliveries {
					if other, ok := holder[string(d.Msg.Topic)]; ok && other != i || len(page.Deliveries) > int(o.Prefetch) {
						t.Fatalf("w%d holds %d jobs, and %s is with w%d", i, len(page.Deliveries), d.Msg.Topic, other)
					}
					holder[string(d.Msg.Topic)] = i
				}
				if len(page.Deliveries) == 0 {
					continue
				}
				first, sentTo := page.Deliveries[0], page.Deliveries[len(page.Deliveries)-1].Seq
				switch topic, job := string(first.Msg.Topic), string(first.Msg.Payload); {
				case round < 30 && w.draw("drain", 6) == 5:
					sh.apply(closedBy(*ref, "drain", sentTo))
				case strings.HasPrefix(job, "bad"):
					for _, d := range page.Deliveries {
						if runs[string(d.Msg.Payload)]++; runs[string(d.Msg.Payload)] != d.Msg.Attempt {
							t.Fatalf("%s has attempt %d after the runs %v", d.Msg.Payload, d.Msg.Attempt, runs)
						}
					}
					sh.apply(closedBy(*ref, "network", sentTo))
				case slices.Index(good[topic], job) != 0:
					t.Fatalf("%s is not the first of %v", job, good[topic])
				default:
					good[topic] = good[topic][1:]
					sh.apply(ack(*ref, sentTo, first.Seq))
				}
			}
			w.carry()
			w.tick(700)
		}
		for job := range dead {
			if !strings.HasPrefix(job, "bad") || runs[job] != o.DeliveryLimit {
				t.Fatalf("%s is dead after %d runs", job, runs[job])
			}
		}
		for _, left := range good {
			if len(left) > 0 {
				t.Fatalf("%v are lost", left)
			}
		}
	})
}
