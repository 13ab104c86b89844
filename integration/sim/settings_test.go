package sim

import (
	"testing"
	"testing/synctest"
	"time"
)

// A connection keeps the limits with which it began, so a node must not hand out the old ones once it knows of a
// change.
func TestLimitsChangeWithTheSettings(t *testing.T) {
	const key = "mqtt.no_topic_aliases"
	bubble(t, 101, func(t *testing.T, o Options) {
		c := newCutOff(t, o, nil)
		for _, list := range []string{"a", "b", "c"} {
			c.set(t, key, list)
			for _, m := range c.nodes {
				n := c.running(m)
				for end := time.Now().Add(readyLimit); n.Groups.View().Settings[key] != list; time.Sleep(time.Millisecond) {
					if time.Now().After(end) {
						t.Fatalf("%s has not applied the change", m.id)
					}
				}
				synctest.Wait()
				if got := n.Limits().NoTopicAliases; string(got) != list {
					t.Errorf("%s knows the list %q, but uses %q for new connections", m.id, list, got)
				}
			}
		}
	})
}
