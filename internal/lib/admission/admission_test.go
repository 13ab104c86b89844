package admission

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

// fill acquires tickets until the window of a class is full.
func fill(c *Controller, class Class) (held []Ticket) {
	for {
		t, ok := c.TryAcquire(class, 1)
		if !ok {
			return held
		}
		held = append(held, t)
	}
}

// capacity returns how much a class admits without waiting.
func capacity(c *Controller, class Class) int {
	held := fill(c, class)
	for i := range held {
		c.Release(&held[i])
	}
	return len(held)
}

// enqueue lets a client wait, and sends its name when it is admitted.
func enqueue(t *testing.T, c *Controller, class Class, tenant, name string, admitted chan<- string) {
	go func() {
		if _, err := c.Acquire(t.Context(), class, tenant, 1); err == nil && admitted != nil {
			admitted <- name
		}
	}()
	synctest.Wait()
}

func TestTenantsTakeTurnsAndTheirClientsKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, admitted := New(), make(chan string, 5)
		held := fill(c, Connect)
		for _, name := range []string{"a1", "a2", "a3", "b1", "b2"} {
			enqueue(t, c, Connect, name[:1], name, admitted)
		}
		var got []string
		for i := range 5 {
			c.Release(&held[i])
			if _, ok := c.TryAcquire(Connect, 1); ok {
				t.Fatal("a new client overtook the queue")
			}
			got = append(got, <-admitted)
		}
		if want := []string{"a1", "b1", "a2", "b2", "a3"}; !slices.Equal(got, want) {
			t.Errorf("admitted %v, want %v", got, want)
		}
	})
}

// serve admits n clients, each of which then waits again, and returns the cost that each demand has got.
func serve(n int, clients map[Demand]int) map[Demand]int {
	var q queue
	demands, got := map[*Waiter]Demand{}, map[Demand]int{}
	for d, count := range clients {
		for range count {
			w := &Waiter{cost: uint16(d.Cost)}
			demands[w] = d
			q.push("", w, d.level())
		}
	}
	for range n {
		w := q.pop()
		got[demands[w]] += int(w.cost)
		q.push("", w, demands[w].level())
	}
	return got
}

func TestSmallBacklogsGoFirstAndNoneStarves(t *testing.T) {
	worker, single, few := Demand{Cost: 16, Backlog: 500, Deliveries: 500}, Demand{Cost: 1, Backlog: 1}, Demand{Cost: 3, Backlog: 3}
	burst, flood := Demand{Cost: 16, Backlog: 40}, Demand{Cost: 16, Backlog: 500}
	if got := serve(1, map[Demand]int{single: 1, few: 1000, burst: 1000, flood: 1000}); got[single] != 1 {
		t.Errorf("admitted %v first, want the single publish", got)
	}
	got := serve(100_000, map[Demand]int{worker: 1, single: 5000, few: 1, burst: 5000, flood: 1})
	for i, d := range []Demand{flood, burst, few, single, worker} {
		if want := got[flood] << i; got[d] <= want*99/100 || got[d] > want*101/100 {
			t.Errorf("%+v got %d, want about %d", d, got[d], want)
		}
	}
}

func TestStreamingClientsTakeTurns(t *testing.T) {
	clients := map[Demand]int{}
	for _, backlog := range []int{3, 40, 500} {
		clients[Demand{Cost: min(backlog, 16), Backlog: backlog, Streaming: true}] = 100
	}
	got := serve(3000, clients)
	for d := range clients {
		if turns := got[d] / d.Cost; turns != 1000 {
			t.Errorf("%+v had %d turns, want 1000", d, turns)
		}
	}
}

func TestStreamingDelaysNeitherASinglePublishNorAWorker(t *testing.T) {
	for _, d := range []Demand{{Backlog: 1}, {Backlog: 1, Deliveries: 1}, {Backlog: 5, Deliveries: 1}} {
		want := d.level()
		if d.Streaming = true; d.level() != want {
			t.Errorf("%+v has the level %d, want %d", d, d.level(), want)
		}
	}
}

func TestRateOfAStreamingClient(t *testing.T) {
	for _, tc := range []struct {
		count        int
		every, pause time.Duration
		want         bool
	}{{20, 0, 0, false}, {21, 0, 0, true}, {1000, 100 * ms, 0, false}, {1000, 90 * ms, 0, true}, {1000, 0, 2 * time.Second, false}} {
		var r Rate
		now := time.Hour
		for range tc.count {
			now += tc.every
			r.Add(now)
		}
		if r.Streaming(now+tc.pause) != tc.want {
			t.Errorf("%+v: got %v", tc, !tc.want)
		}
	}
}

func TestClientFallsBehindWhenItsBacklogGrows(t *testing.T) {
	c := New()
	held := fill(c, Publish)
	first, second := c.Enqueue(Publish, "", Demand{Cost: 1}), c.Enqueue(Publish, "", Demand{Cost: 1})
	first.Update(Demand{Cost: 16, Backlog: 40})
	if c.Release(&held[0]); !first.ticket.Empty() || second.ticket.Empty() || c.BusyPublishers() != 1 {
		t.Errorf("tickets %v and %v with %d busy, want only the second and 1", first.ticket, second.ticket, c.BusyPublishers())
	}
	second.Update(Demand{Cost: 16, Backlog: 40})
	if c.Release(&held[1]); first.ticket.cost != 16 || c.BusyPublishers() != 0 {
		t.Errorf("ticket %v with %d busy, want the cost 16 and 0", first.ticket, c.BusyPublishers())
	}
}

func TestBacklogAtABoundaryIsAdmitted(t *testing.T) {
	c := New()
	held, worker := fill(c, Publish), c.Enqueue(Publish, "", Demand{Cost: 1})
	for i := range 100 {
		c.Enqueue(Publish, "", Demand{Cost: 1})
		worker.Update(Demand{Cost: 1, Backlog: 2})
		worker.Update(Demand{Cost: 1})
		c.Release(&held[i])
	}
	if worker.ticket.Empty() {
		t.Error("100 later clients have passed it")
	}
}

func TestCancelledWaitTakesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		held := fill(c, Connect)
		ctx, cancel := context.WithTimeout(t.Context(), ms)
		defer cancel()
		if _, err := c.Acquire(ctx, Connect, "", 1); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("got %v, want a timeout", err)
		}
		c.Release(&held[0])
		for range 100 { // admitted and cancelled at once
			ticket, _ := c.Acquire(ctx, Connect, "", 1)
			c.Release(&ticket)
		}
		if got := capacity(c, Connect); got != 1 {
			t.Errorf("capacity %d, want 1", got)
		}
	})
}

func TestStuckWorkStopsCounting(t *testing.T) {
	c := New()
	held := fill(c, Subscribe)
	for range ticketTicks {
		c.Adjust(time.Second)
	}
	before := capacity(c, Subscribe)
	for i := range held {
		c.Release(&held[i])
	}
	if after := capacity(c, Subscribe); before != len(held) || after != len(held) {
		t.Errorf("capacity %d while stuck and %d after its release, want %d", before, after, len(held))
	}
}

func TestSlowPublishesKeepCounting(t *testing.T) {
	c := New()
	fill(c, Publish)
	for ticks := 1; ticks <= ticketTicks*delayedTicks; ticks++ {
		c.Adjust(time.Second)
		if free := capacity(c, Publish); (free > 0) != (ticks == ticketTicks*delayedTicks) {
			t.Fatalf("capacity %d after %d ticks of overload", free, ticks)
		}
	}
}

func TestFailedShardDelaysQuietClientsOnlyBriefly(t *testing.T) {
	c, stuck := New(), 0
	for range 5 {
		stuck += len(fill(c, Publish))
		c.Adjust(0)
	}
	if stuck < 8000 {
		t.Errorf("%d publishes admitted in half a second, want 8000", stuck)
	}
}

func TestBurstDoesNotOutrunTheMeasurement(t *testing.T) {
	c := New()
	for range 5000 {
		c.Enqueue(Publish, "", Demand{Cost: 16, Backlog: 40})
	}
	for range 3 {
		c.Adjust(0)
	}
	if got, limit := c.windows[Publish].used, 2*Publish.policy().initial; got > limit {
		t.Errorf("%d in flight after three ticks, want at most %d", got, limit)
	}
}

func TestSplitKeepsTheTotal(t *testing.T) {
	c := New()
	all := capacity(c, Publish)
	turn, _ := c.TryAcquire(Publish, 16)
	small, large := c.Split(&turn, 10), c.Split(&turn, 100)
	if got := all - capacity(c, Publish); got != 110 || !turn.Empty() {
		t.Errorf("%d in flight and %+v left, want 110 and nothing", got, turn)
	}
	c.Release(&small)
	c.Release(&large)
	if got := capacity(c, Publish); got != all {
		t.Errorf("capacity %d, want %d", got, all)
	}
}

func TestDelayStopsNobody(t *testing.T) {
	c := New()
	saturate := func(delay time.Duration) (sizes [Classes]int) {
		for range 25 {
			c.Adjust(delay)
			for class := range Classes {
				sizes[class] = capacity(c, class)
			}
		}
		return sizes
	}
	fast, slow := saturate(0), saturate(TargetDelay+ms)
	for range 200 {
		c.Adjust(0)
	}
	for class := range Classes {
		p := class.policy()
		want := [3]int{p.ceiling, p.floor, p.initial}
		if got := [3]int{fast[class], slow[class], capacity(c, class)}; got != want {
			t.Errorf("%v without delay, with delay and after a pause: got %v, want %v", class, got, want)
		}
	}
}

func TestConnectsYieldToClientsThatAreAlreadyConnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		for range 1000 {
			enqueue(t, c, Subscribe, "", "", nil)
		}
		if got, want := capacity(c, Connect), Connect.policy().reserve; got != want {
			t.Errorf("capacity %d, want %d", got, want)
		}
	})
}

// TestWindowFindsTheCapacity offers unlimited load to a model of a shard for ten minutes.
func TestWindowFindsTheCapacity(t *testing.T) {
	for name, shard := range map[string]struct {
		rate float64
		idle time.Duration
	}{"small": {10_000, 2 * ms}, "large": {500_000, 2 * ms}, "slow disk": {50_000, 20 * ms}, "distant": {50_000, 200 * ms}} {
		c, done, slowest := New(), 0.0, time.Duration(0)
		w := &c.windows[Publish]
		var d CommitDelay
		d.Observe(shard.idle, 1)
		const ticks = 6000
		for range ticks {
			latency := max(shard.idle, time.Duration(float64(w.limit)/shard.rate*float64(time.Second)))
			done, slowest = done+float64(w.limit)/latency.Seconds()/ticks, max(slowest, latency)
			d.Observe(latency, w.limit)
			w.peak = w.limit
			c.Adjust(d.Sample(true).Delay)
		}
		if limit := 3*shard.idle + 200*ms; done < 0.9*shard.rate || slowest > limit {
			t.Errorf("%s: %.0f/s with a latency of up to %v, want %.0f/s and at most %v", name, done, slowest, shard.rate, limit)
		}
	}
}

func TestLongerRouteIsLearned(t *testing.T) {
	var d CommitDelay
	d.Observe(2*ms, 1)
	d.Sample(true)
	d.Observe(220*ms, 1)
	if got := d.Sample(true).Delay; got != 216*ms {
		t.Errorf("delay %v at first, want 216ms", got)
	}
	var last Sample
	for range relearnTicks {
		d.Observe(220*ms, 1)
		last = d.Sample(true)
	}
	if last.Delay != 0 {
		t.Errorf("delay %v in the end, want 0", last.Delay)
	}
}

func TestShardWithoutLeaderIsNotOverloaded(t *testing.T) {
	var d CommitDelay
	d.Observe(3*time.Second, 1)
	for range staleTicks + 1 {
		if d.Sample(true).Delay == 0 {
			t.Fatal("the delay was forgotten between two slow commits")
		}
	}
	if got := d.Sample(true); got != (Sample{}) {
		t.Errorf("got %+v, want no delay", got)
	}
}

func TestCombineWeighsShardsByTheirCommands(t *testing.T) {
	for want, shards := range map[time.Duration][]Sample{
		90 * ms: {{0, 10}, {100 * ms, 90}},
		10 * ms: {{0, 9999}, {100 * ms, 1}},
	} {
		if got, slowest := Combine(shards); got != want || slowest != 1 {
			t.Errorf("%v: got %v and shard %d, want %v and 1", shards, got, slowest, want)
		}
	}
}

func TestBackgroundWorkYieldsOnlyDuringCongestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		pause := func(step time.Duration) time.Duration {
			now := time.Now()
			c.Yield(t.Context(), now.Add(-step))
			return time.Since(now)
		}
		idle := pause(10 * ms)
		c.Adjust(time.Second)
		if got, want := []time.Duration{idle, pause(10 * ms), pause(time.Hour)}, []time.Duration{0, 30 * ms, maxYield}; !slices.Equal(got, want) {
			t.Errorf("pauses %v, want %v", got, want)
		}
	})
}

func TestLargeFanOutShrinksTheWindowAndLetsSmallPublishesPass(t *testing.T) {
	floor := Publish.policy().floor
	for fanOut, want := range map[bool][2]int{false: {floor, 0}, true: {floor / floorParts, bypassesPerTick}} {
		c := New()
		for range 20 {
			if fanOut {
				c.NoteFanOut()
			}
			c.Adjust(longDelay + ms)
		}
		c.TryAcquire(Publish, floor)
		if _, ok := c.TryAcquire(Publish, 2); ok {
			t.Errorf("fan-out %v: a larger publish has passed the full window", fanOut)
		}
		if got := [2]int{c.windows[Publish].limit, len(fill(c, Publish))}; got != want {
			t.Errorf("fan-out %v: the limit and the bypasses are %v, want %v", fanOut, got, want)
		}
	}
}
