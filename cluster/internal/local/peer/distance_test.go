package peer

import (
	"testing"
	"time"
)

func TestDistance(t *testing.T) {
	l := &Links{ctx: t.Context(), o: Options{QueueBytes: 400}, links: map[string]*link{}}
	for node, trips := range map[string][]time.Duration{"near": {1, 900, 900}, "far": {1, 80, 70, 90}, "new": {500}} {
		k := newLink(l, node)
		l.links[node], k.phase = k, phaseUp
		for _, rtt := range trips {
			k.noteRoundTrip(rtt)
		}
	}
	expect := func(when string, want time.Duration) {
		if got := l.Distance(); got != want {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}
	expect("all links are up", 70)
	if err := l.links["far"].send(KindForward, make([]byte, 101)); err != nil {
		t.Fatal(err)
	}
	expect("a queue fills", 0)
	l.links["far"].enter(phaseDown)
	expect("the long link is down", 1)
}
