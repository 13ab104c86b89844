package backlog

import (
	"strings"
	"testing"
)

func TestLossyHintNamesEachQueueOnce(t *testing.T) {
	if hint := LossyHint([]LossyReport{{}, {}}); hint != "" {
		t.Errorf("a cluster without such queues has the hint %q", hint)
	}
	hint := LossyHint([]LossyReport{{Queues: []string{"f", "b", "a"}, Others: 2}, {Queues: []string{"a", "c", "d", "e"}}})
	if want := "(a, b, c, d, e, 3 more): change each with flotilla queue set NAME"; !strings.Contains(hint, want) {
		t.Errorf("got %q, want %q in it", hint, want)
	}
}
