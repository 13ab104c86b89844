package health

import (
	"testing"
	"time"
)

// TestClockCheck: the clock that is wrong is the one that differs from most.
func TestClockCheck(t *testing.T) {
	for name, c := range map[string]struct {
		behind map[string]time.Duration
		ok     bool
	}{
		"alone":                   {map[string]time.Duration{}, true},
		"together":                {map[string]time.Duration{"b": time.Second, "c": -time.Second}, true},
		"another one is wrong":    {map[string]time.Duration{"b": time.Hour, "c": 0}, true},
		"this one is ahead":       {map[string]time.Duration{"b": time.Minute, "c": time.Minute}, false},
		"this one is behind":      {map[string]time.Duration{"b": -time.Minute, "c": -time.Minute, "d": 0}, false},
		"two nodes, who can tell": {map[string]time.Duration{"b": time.Minute}, false},
	} {
		if got := clockCheck(c.behind); got.OK != c.ok || got.OK != (got.Detail == "") {
			t.Errorf("%s: %+v", name, got)
		}
	}
	if got := clockCheck(nil); !got.OK {
		t.Errorf("before anybody was asked: %+v", got)
	}
}
