package fitness

import (
	"testing"
	"time"
)

// Links that drop only large packets make a node lag, and let reports through only now and then.
func TestAVerdictThatWasWithdrawnEarlyIsNoRelapse(t *testing.T) {
	w, behind := newWorld(3, 0), lag("n2", "n1", time.Minute)
	for range maxRelapses {
		w.run(15*time.Second, behind)
		w.run(2*time.Second, dead("n2"), dead("n3"))
		w.expect(t, "")
	}
	w.run(15*time.Second, behind)
	w.run(loadFactor*holdTime - time.Second)
	w.expect(t, "n1 out_of_service replica_lag;")
	w.run(2 * time.Second)
	w.expect(t, "")

	w.run(15*time.Second, behind) // a relapse after a full hold still doubles the next one
	w.run(2*loadFactor*holdTime - time.Second)
	w.expect(t, "n1 out_of_service replica_lag;")
	w.run(2 * time.Second)
	w.expect(t, "")
}
