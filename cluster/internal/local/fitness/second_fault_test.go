package fitness

import (
	"testing"
	"time"
)

func TestOneLongFsyncOfASlowDiskDisconnectsNobody(t *testing.T) {
	w := newWorld(3, 0)
	w.run(time.Minute, fsync("n1", time.Second/2))
	w.run(Interval, fsync("n1", stalledDisk))
	w.expect(t, "n1 not_ready disk_stalled;")
}

func TestARecoveredNodeMakesWayForAFaultyOne(t *testing.T) {
	for want, second := range map[string]fault{
		"n1 out_of_service disk_stalled;": fsync("n1", time.Minute),
		"n1 out_of_service link_down;":    cut("n1", "n2"),
	} {
		w := newWorld(3, 0)
		w.run(10*time.Second, lag("n2", "n3", time.Minute))
		w.run(10*time.Second, second)
		w.expect(t, want)
	}
}

func TestNeedsReserve(t *testing.T) {
	stalled := func(id string) Symptom { return Symptom{Cause: DiskStalled, Node: id} }
	cut := func(a, b string) Symptom { return Symptom{Cause: LinkDown, Node: a, Peer: b} }
	five := []string{"a", "b", "c", "d", "e"}
	for i, c := range []struct {
		voters   []string
		symptoms []Symptom
		want     bool
	}{
		{five[:3], nil, false},
		{five[:3], []Symptom{stalled("a"), cut("a", "b"), cut("b", "d")}, false},
		{five[:3], []Symptom{stalled("b")}, true},
		{five[:3], []Symptom{cut("b", "c")}, true},
		{five[2:], []Symptom{stalled("c"), stalled("d")}, false},
		{five, []Symptom{cut("b", "c"), cut("b", "d"), cut("b", "e")}, false},
		{five, []Symptom{stalled("b"), stalled("c")}, true},
	} {
		r := Result{Reports: map[string]*Report{"a": {InReserve: true}}, Symptoms: c.symptoms}
		if r.NeedsReserve(c.voters) != c.want {
			t.Errorf("case %d: want %v", i, c.want)
		}
	}
}
