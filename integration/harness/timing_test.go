package harness

import (
	"testing"
	"time"
)

// verdict records whether a check failed.
type verdict struct {
	testing.TB
	failed bool
}

func (v *verdict) Errorf(string, ...any) { v.failed = true }

func TestMissedDeadlineFails(t *testing.T) {
	for took, want := range map[time.Duration]bool{time.Second: false, time.Second + 1: true} {
		v := &verdict{TB: t}
		Within(v, "the answer", took, time.Second)
		if v.failed != want {
			t.Errorf("%v with a deadline of 1s: failed is %v, want %v", took, v.failed, want)
		}
	}
}
