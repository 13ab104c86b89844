package state_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// retainNumbered publishes n retained messages for each topic format.
func retainNumbered(r *rig, n int, payload string, formats ...string) {
	for _, format := range formats {
		var cmds []byte
		for i := range n {
			cmds = append(cmds, pub(fmt.Sprintf(format, i), payload, 0, retain)...)
		}
		r.entry(command.AppendBatch(nil, &command.BatchHeader{}, cmds))
	}
}

// Topics come and go while indexes are built, used and replaced.
func TestRetainedIndexAgreesWithBruteForce(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	name := func(words ...string) string {
		levels := make([]string, 1+rng.IntN(4))
		for i := range levels {
			levels[i] = words[rng.IntN(len(words))]
		}
		return strings.Join(levels, "/")
	}
	r, stored := newRig(t, state.Options{}), map[string]bool{}
	for range 5000 {
		topic, filter := name("a", "a!", "", "$s"), name("a", "a!", "", "$s", "+", "+", "+")+[]string{"", "/#"}[rng.IntN(2)]
		if topic == "" || filter == "" {
			continue
		}
		payload := []string{"", "p"}[rng.IntN(2)]
		r.now += 700
		r.one(command.OK, pub(topic, payload, 0, retain))
		stored[topic] = payload != ""
		state.ExtendRetainedIndex(r.s, filter)
		want := slices.DeleteFunc(slices.Sorted(maps.Keys(stored)), func(topic string) bool {
			return !stored[topic] || !router.Matches(filter, []byte(topic))
		})
		if got := retainedTopics(t, r.s, filter, 1+rng.IntN(20)); !slices.Equal(got, want) {
			t.Fatalf("%s finds %q, want %q", filter, got, want)
		}
		if len(want) > 0 && !r.s.MayRetain(state.RetainedQuery{Filter: filter}) {
			t.Fatalf("the probe for %s misses %q", filter, want)
		}
	}
}

func TestRetainedSearchCostsWhatItFinds(t *testing.T) {
	r := newRig(t, state.Options{})
	retainNumbered(r, 1500, "p", "fleet/%d/status", "s/%[1]d/status/dev%[1]d", "%d/x/k/z", "%d/w/k/y", "a/%d/b/c/d", "$own/%d")
	for filter, want := range map[string]int{
		"+/+/status/dev7": 1, "fleet/+/alarm": 0, "fleet/+/status": 1500, "+/x/+/y": 0, "a/+": 0, "+/+/alarm/#": 0, "+": 0, "#": 7500,
	} {
		for range 7 { // together they miss as many topics as there are
			if got := retainedTopics(t, r.s, filter, 10_000); len(got) != want {
				t.Fatalf("%s finds %d topics, want %d", filter, len(got), want)
			}
		}
		if looked, _ := state.RetainedLooked(r.s, "", filter); looked > want+1 {
			t.Errorf("%s visits %d topics for %d matches", filter, looked, want)
		}
		if got := r.s.MayRetain(state.RetainedQuery{Filter: filter}); got != (want > 0) {
			t.Errorf("the probe for %s reports %v", filter, got)
		}
	}
}

func TestRetainedIndexesAreBounded(t *testing.T) {
	r := newRig(t, state.Options{})
	format := "%d" + strings.Repeat("/x", 30)
	retainNumbered(r, 1000, "p", format)
	for depth := range 30 {
		retainedTopics(t, r.s, strings.Repeat("+/", depth+1)+"y/#", 1)
	}
	retainNumbered(r, 950, "", format)
	if indexes, entries, capacity := state.RetainedIndexes(r.s); indexes != 16 || entries != 16*50 || capacity > 5*entries {
		t.Errorf("%d indexes have %d entries, and space for %d", indexes, entries, capacity)
	}
	r.now += 60_000
	r.do()
	retainedTopics(t, r.s, "+/y", 1)
	if looked, _ := state.RetainedLooked(r.s, "", "+/z"); looked != 0 {
		t.Errorf("a search visits %d topics, although the other indexes were idle", looked)
	}
}

type cancelingPacer struct{}

func (cancelingPacer) Pause() error { return context.Canceled }

func TestRetainedIndexIsBuiltInSteps(t *testing.T) {
	r := newRig(t, state.Options{})
	retainNumbered(r, 3000, "p", "%d/status")
	_, err := r.s.Retained(state.RetainedQuery{Filter: "+/alarm", Limit: 1, Pacer: cancelingPacer{}})
	if _, entries, _ := state.RetainedIndexes(r.s); !errors.Is(err, context.Canceled) || entries != 1024 {
		t.Errorf("the first step has indexed %d topics: %v", entries, err)
	}
}
