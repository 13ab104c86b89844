package lane

import (
	"testing"
	"time"
)

func TestWindowGrowsOnlyWithDistance(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		rtt, latency time.Duration
		held         int
		want         growth
	}{
		"a long link":              {70 * ms, 140 * ms, maxBytes, maxLaneGrowth},
		"little load":              {70 * ms, 140 * ms, BatchBytes, 0},
		"a slow disk on a LAN":     {ms, 140 * ms, maxBytes, 0},
		"zones of one region":      {4 * ms, 12 * ms, maxBytes, 0},
		"a quorum nearby":          {80 * ms, 4 * ms, maxBytes, 0},
		"a queue":                  {70 * ms, 300 * ms, maxBytes, 0},
		"a queue delays the pings": {600 * ms, 700 * ms, maxBytes, 0},
	} {
		for _, g := range []growth{0, maxLaneGrowth} {
			for range maxWindow {
				g.replied(func() time.Duration { return c.rtt }, c.latency, BatchBytes, c.held, maxLaneGrowth)
			}
			if g != c.want {
				t.Errorf("%s: the window has grown by %d bytes, want %d", name, g, c.want)
			}
		}
	}
}
