package webhook

import (
	"net/http"
	"testing"
	"time"
)

func TestRetryAfterDelaysTheNextAttempt(t *testing.T) {
	for value, want := range map[string]time.Duration{
		"60": time.Minute, "Sat, 01 Jan 2000 00:02:01 GMT": 2 * time.Minute, "99999999999999": longestRetryAfter,
		"soon": firstPause, "-5": firstPause, "0": firstPause,
	} {
		attempts := make(chan time.Time, 2)
		status := func(*http.Request) int {
			if attempts <- time.Now(); len(attempts) == 1 {
				return http.StatusTooManyRequests
			}
			return http.StatusOK
		}
		withRig(t, status, func(t *testing.T, r *rig) {
			r.mu.Lock()
			r.retryAfter = value
			r.mu.Unlock()
			r.add(1, 0)
			r.after(time.Hour)
			first := <-attempts
			if got := (<-attempts).Sub(first); got > want || got < want-firstPause/2 {
				t.Errorf("Retry-After %q: a pause of %v, want %v", value, got, want)
			}
		})
	}
}
