package connect

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

// killLanes have lane.rejecting.
func killLanes() []string { return []string{"amqp", "mongodb", "clickhouse", "from-amqp"} }

// ifPoisoned returns a rule that chooses between two expressions as the function poisoned does.
func ifPoisoned(bad, good string) string {
	return fmt.Sprintf("'=payload.n %% 100 == 3 ? %s : %s'", bad, good)
}

// TestKillsWithBadMessages sends 10,000 messages through each lane, and kills its server, its connector and a
// node. Every good message must be stored, and exactly the bad ones must become dead letters.
func TestKillsWithBadMessages(t *testing.T) {
	harness.Long(t)
	c, seed := harness.Start(t, harness.Options{Nodes: 3}), harness.Seed(t)
	names := killLanes()
	victims, letters := make([]*victim, len(names)), make([]list[int], len(names))
	for i, name := range names {
		l, rng := newLane(t, name, c, mqttStream(t, name, addrs(c)...)), rand.New(rand.NewPCG(seed, uint64(i)))
		s := newSetup(t, l.nodes...)
		s.connector(name, "from: %s\nto: %s\n", l.from, l.rejecting)
		subscribe(t, at(addrs(c)...), "$dead/"+name+"/#", func(m *message.Message) { letters[i].add(numberOf(m.Payload)) })
		victims[i] = &victim{lane: l, rng: rng, instances: []*instance{s.start("a"), s.start("b")}}
	}
	crashOnce := sync.OnceValue(func() error { return crashNode(t.Context(), c.Nodes[seed%3], time.Second) })
	killNode := func(context.Context) error { return crashOnce() }
	for round := range 4 {
		harness.Together(t, len(victims), func(i int) error {
			v := victims[i]
			faults := []func(context.Context) error{v.cutAnswer, v.killConnector, killNode, v.killTarget}
			return v.sendDuring(t, 10_000/len(faults), faults[round])
		})
	}
	for i, v := range victims {
		harness.Wait(t, 3*harness.Patience, "the messages of "+v.name, func(ctx context.Context) error {
			arrivals, err := v.read(ctx)
			if err != nil {
				return err
			}
			if err = v.account(arrivals, distinct(letters[i].all())); err != nil {
				harness.Pause(ctx, time.Second) // reading the whole target takes CPU from the connector
			}
			return err
		})
		t.Logf("%s: good messages %+v, %d dead letters", v.name, v.verdict, len(distinct(letters[i].all())))
	}
}

// sendDuring starts the fault as soon as the connector is storing the new messages.
func (v *victim) sendDuring(t *testing.T, count int, fault func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(t.Context(), 5*harness.Patience)
	defer cancel()
	stored := func() int64 { return v.instances[0].row(v.name).Stored + v.instances[1].row(v.name).Stored }
	before, sent := stored(), make(chan struct{})
	go func() {
		defer close(sent)
		v.stream.run(ctx, 1000, count, 100*time.Millisecond)
	}()
	err := testkit.Poll(ctx, 5*harness.Patience, 50*time.Millisecond, "the first messages", func(context.Context) error {
		return testkit.True(stored() >= before+int64(count/10))
	})
	if err == nil {
		err = fault(ctx)
	}
	<-sent
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return fmt.Errorf("%s: %w", v.name, err)
	}
	return nil
}

func (v *victim) account(arrivals []arrival, letters []int) error {
	var good, unaccounted []int
	for _, n := range v.stream.acknowledged.all() {
		if !poisoned(n) {
			good = append(good, n)
		} else if !slices.Contains(letters, n) {
			unaccounted = append(unaccounted, n)
		}
	}
	v.verdict = judge(good, arrivals)
	switch wrong := slices.DeleteFunc(letters, poisoned); {
	case len(wrong) > 0:
		return harness.Never(fmt.Errorf("good messages became dead letters: %v", wrong))
	case slices.ContainsFunc(arrivals, func(a arrival) bool { return poisoned(a.N) }), v.verdict.badIDs > 0:
		return harness.Never(fmt.Errorf("the target has a bad message or a wrong ID: %+v", v.verdict))
	case v.verdict.lost > 0 || len(unaccounted) > 0:
		return fmt.Errorf("%+v, and %d bad messages are not dead letters", v.verdict, len(unaccounted))
	}
	return nil
}
