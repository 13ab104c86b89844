package lookup

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	roundTrip = 10 * time.Millisecond
	giveUp    = 6 * time.Second
)

// rig is the gateway "gw". The holders of all its keys are a, b and c; d holds other keys.
type rig struct {
	wg     sync.WaitGroup
	plan   *Plan
	met    *Metrics
	client *Client
	seq    *publish.Sequencer
	order  []string // the holders, as the gateway prefers them
	lost   atomic.Bool

	mu      sync.Mutex
	holders map[string]*fakeHolder
	log     []string
}

type fakeHolder struct {
	hung, uncovered bool
	version         uint32
	shards          []uint32
	requests        int
}

func withRig(t *testing.T, test func(t *testing.T, r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		v := viewOf(2, map[uint32][]string{1: {"a", "b", "c"}, 2: {"d"}}, "a", "b", "c", "d", "gw")
		v.Slots = slices.Repeat([]uint32{1}, router.Slots)
		r := &rig{plan: NewPlan(v, "gw"), met: NewMetrics(nil), holders: map[string]*fakeHolder{}}
		for id := range v.Nodes {
			r.holders[id] = &fakeHolder{version: 1, shards: []uint32{1}, uncovered: id >= "d"}
		}
		ctx, stop := context.WithCancel(t.Context())
		defer r.wg.Wait()
		defer stop()
		r.order, r.client, r.seq = r.plan.holders[1], NewClient(ctx, r, r.met), publish.NewSequencer(leased{r})
		test(t, r)
	})
}

func (r *rig) Plan() *Plan          { return r.plan }
func (r *rig) Map() uint32          { return 1 }
func (r *rig) Serves() bool         { return !r.lost.Load() }
func (r *rig) Limit() time.Duration { return giveUp }
func (r *rig) Go(fn func())         { r.wg.Go(fn) }

// Ask matches at once, and returns the response a round trip later.
func (r *rig) Ask(ctx context.Context, node string, _ byte, body []byte) ([]byte, error) {
	var h fakeHolder
	r.edit(func(at *fakeHolder) { at.requests++; h = *at }, node)
	if h.hung {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	resp, err := Answer(&wire.Dec{B: body}, func(string, []byte) (*router.Match, uint32, bool) {
		if h.uncovered {
			return &router.Match{}, h.version, false
		}
		return &router.Match{Durable: h.shards}, h.version, true
	}, r.met)
	return resp, errors.Join(err, local.Sleep(ctx, roundTrip))
}

func (r *rig) edit(fn func(*fakeHolder), nodes ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range nodes {
		fn(r.holders[id])
	}
}

func (r *rig) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.log = append(r.log, fmt.Sprintf(format, args...))
}

// add queues a message that logs its name, with the shards that were found or with its error.
func (r *rig) add(name string, k kind) {
	s := newSender(r.client, "devices/1/cmd", k, func(found publish.Routes) bool {
		if found != nil {
			r.note("%s%v", name, found(&router.Match{}, r.Map()).Durable)
		}
		return found != nil
	})
	s.store = func() { r.note("store %s", name) }
	s.enqueue(r.seq, func(err error) { r.note("%s: %v", name, err) })
	synctest.Wait()
}

// expect lets time pass, and checks what was logged since the last call.
func (r *rig) expect(t *testing.T, after time.Duration, want ...string) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.log, want) {
		t.Fatalf("after %v the steps are %q, want %q", after, r.log, want)
	}
	r.log = nil
}

func TestPublishDoesNotJoinASentRequest_I5(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.add("before", kind{})
		r.edit(func(h *fakeHolder) { h.shards = []uint32{1, 2} }, r.order...) // a SUBACK
		r.add("after", kind{})
		r.add("large", kind{large: true})
		r.add("retained", kind{retained: true})
		r.expect(t, 2*roundTrip, "before[1]", "after[1 2]", "large[1 2]", "store retained")
		r.expect(t, roundTrip, "retained[1 2]") // its lookup must follow its commit (I14)
		if n := count(t, r.met.requests); n != 3 || r.seq.Queued() != 0 {
			t.Errorf("%d requests, want 3 and then an idle topic", n)
		}
	})
}

func TestHolderRefusesWhatItDoesNotCover_I5(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.edit(func(h *fakeHolder) { h.uncovered = true }, r.order[0])
		r.edit(func(h *fakeHolder) { h.version, h.shards = 2, []uint32{9} }, r.order[1])
		r.add("m", kind{})
		r.expect(t, 3*roundTrip, "m[1]")
	})
}

func TestPreviousHolderAnswersUntilTheNewOnesHaveTheRoutes(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.edit(func(h *fakeHolder) { h.uncovered = !h.uncovered }, "a", "b", "c", "d")
		r.add("m", kind{})
		r.expect(t, 5*roundTrip, "m[1]")
	})
}

func TestHungHolderCostsOneTimeout(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.edit(func(h *fakeHolder) { h.hung = true }, r.order[0])
		r.add("first", kind{})
		r.expect(t, minTimeout+roundTrip, "first[1]")
		for range 20 {
			r.add("later", kind{})
			r.expect(t, roundTrip, "later[1]")
			time.Sleep(probeEvery)
		}
		r.edit(func(h *fakeHolder) { h.hung, h.shards = false, []uint32{7} }, r.order[0])
		time.Sleep(maxTimeout + probeEvery)
		r.add("probing", kind{})
		r.expect(t, roundTrip, "probing[1]")
		r.add("back", kind{})
		r.expect(t, roundTrip, "back[7]")
	})
}

func TestFailedLookupFailsItsTopicButKeepsOriginatedMessages(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.edit(func(h *fakeHolder) { h.uncovered = true }, r.order...)
		r.add("first", kind{})
		r.add("will", kind{will: true})
		r.expect(t, giveUp-time.Second)
		r.add("second", kind{})
		r.expect(t, 2*time.Second, "first: "+ErrNoHolder.Error(), "second: "+ErrNoHolder.Error())
		r.edit(func(h *fakeHolder) { h.uncovered = false }, r.order[2])
		r.expect(t, time.Second, "will[1]")

		r.edit(func(h *fakeHolder) { h.uncovered = true }, r.order[2])
		r.add("will", kind{will: true})
		r.lost.Store(true)
		r.expect(t, roundTrip, "will: "+local.ErrLeaseLost.Error())
	})
}

func TestLookupsAreBatched(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		var routed atomic.Int64
		route := func(found publish.Routes) bool { return found != nil && routed.Add(1) > 0 }
		for i := range 2000 {
			newSender(r.client, fmt.Sprintf("devices/%d/cmd", i), kind{}, route).enqueue(r.seq, func(err error) { t.Error(err) })
			synctest.Wait()
		}
		r.expect(t, 2*roundTrip)
		if requests := count(t, r.met.requests); routed.Load() != 2000 || requests != 2*maxInFlight {
			t.Errorf("%d messages were routed with %d requests", routed.Load(), requests)
		}
	})
}

func TestResultSurvivesTheWire(t *testing.T) {
	m := &router.Match{Durable: []uint32{2, 700}, Nodes: []router.NodeRoute{
		{Node: "a", Incarnation: 3, Any: true}, {Node: "b", Incarnation: 1 << 40, Any: true, Transient: true},
	}}
	request := appendTopic(appendTopic(nil, "acme.1", "known"), "", "known")
	resp, err := Answer(&wire.Dec{B: request}, func(tenant string, _ []byte) (*router.Match, uint32, bool) {
		return m, 8, tenant == "acme.1"
	}, NewMetrics(nil))
	got, err2 := decodeResults(resp, 2)
	if want := []Result{{Map: 8, Durable: m.Durable, Nodes: m.Nodes}, {}}; err != nil || err2 != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, %v", got, err, err2)
	}
	for n := range len(resp) {
		if _, err := decodeResults(resp[:n], 2); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("a response that is cut to %d bytes: %v", n, err)
		}
	}
}
