package lease

import (
	"slices"
	"testing"
	"time"
)

// TestLeaseBook: the control leader gives a node up only a full lease after it
// was last heard of, and a new leader starts everybody with a full lease.
func TestLeaseBook(t *testing.T) {
	b := NewLedger()
	now := time.Now()
	b.Restart([]string{"a", "b"}, now)
	b.Renew("a", now.Add(3*time.Second))
	up := []string{"a", "b", "c"}
	if got := b.Lost(up, 5*time.Second, now.Add(4*time.Second)); got != nil {
		t.Fatalf("lost %v within the lease", got)
	}
	if got := b.Lost(up, 5*time.Second, now.Add(6*time.Second)); !slices.Equal(got, []string{"b"}) {
		t.Fatalf("lost %v, want b", got)
	}
	if got := b.Lost(up, 5*time.Second, now.Add(10*time.Second)); !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Fatalf("lost %v, want all", got)
	}
}
