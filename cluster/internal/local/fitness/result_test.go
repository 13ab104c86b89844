package fitness

import (
	"testing"
	"time"
)

func TestLinkIsUsedWhileItsSymptomLingers(t *testing.T) {
	for delay, want := range map[time.Duration]bool{silentLink: true, time.Millisecond: false} {
		r := Result{self: "b", Symptoms: []Symptom{{Cause: LinkDown, Node: "a", Peer: "b"}}, Reports: map[string]*Report{
			"a": {Node: "a", Links: []Link{{Peer: "b", Delay: delay}}},
			"b": {Node: "b", Links: []Link{{Peer: "a", Delay: delay}}},
		}}
		if got := r.LinkDownTo("a"); got != want {
			t.Errorf("with a delay of %v, LinkDownTo returns %v", delay, got)
		}
	}
}
