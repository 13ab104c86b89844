package tick

import "time"

// Until returns the time until the next multiple of period. It is positive and at most period, even if the clock jumps.
func Until(period time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(period).Add(period).Sub(now.Round(0))
}
