package origin

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// TestKeyQueues lets others pass what takes time, and nothing with its own key.
func TestKeyQueues(t *testing.T) {
	var later []func()
	c := keyQueues{spawn: func(fn func()) { later = append(later, fn) }}
	var got []string
	add := func(client, name string, slow bool) bool {
		return c.run(command.SessionKey{ClientID: client}, slow, func() { got = append(got, name) })
	}
	if !add("a", "first", false) || add("a", "large", true) || add("a", "behind", false) || add("a", "large too", true) || !add("b", "passes", false) {
		t.Error("run says something else than what it does")
	}
	later[0]()
	add("a", "last", false)
	if want := []string{"first", "passes", "large", "behind", "large too", "last"}; !slices.Equal(got, want) || len(later) != 1 {
		t.Errorf("got %v, want %v", got, want)
	}
}
