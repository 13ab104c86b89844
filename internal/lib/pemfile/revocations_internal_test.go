package pemfile

import (
	"testing"
	"time"
)

func TestListIsOverdueInTheLastTwentiethOfItsValidity(t *testing.T) {
	made := time.Unix(1e9, 0)
	r := &Revocations{issuers: map[string]*revokedBy{
		"daily":   {made: made, until: made.Add(20 * time.Hour)},
		"monthly": {made: made, until: made.Add(800 * time.Hour)},
		"forever": {made: made},
	}}
	for hour, expiry := range map[float64]float64{18.5: 0, 19.5: 20, 21: 0, 759: 0, 761: 800} {
		var want time.Time
		if expiry > 0 {
			want = made.Add(time.Duration(expiry * float64(time.Hour)))
		}
		if got := r.Overdue(made.Add(time.Duration(hour * float64(time.Hour)))); !got.Equal(want) {
			t.Errorf("after %v hours: got %v, want %v", hour, got, want)
		}
	}
}
