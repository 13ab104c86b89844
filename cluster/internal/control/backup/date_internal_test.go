package backup

import "testing"

func TestSilentNodesLeaveNoWrongClockInCharge_I12(t *testing.T) {
	if lower, _, err := medians([]int64{900}, 3); err == nil {
		t.Errorf("one of three nodes has set the time to %d", lower)
	}
	if lower, upper, err := medians([]int64{900, 100, 900}, 5); lower != 100 || upper != 900 || err != nil {
		t.Errorf("three of five nodes give %d to %d and %v, want 100 to 900", lower, upper, err)
	}
}
