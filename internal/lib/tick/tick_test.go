package tick_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
)

func TestLoopsThatStartApartWakeTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period = 250 * time.Millisecond
		next := time.Now().Add(period)
		for _, step := range []time.Duration{0, time.Nanosecond, 100 * time.Millisecond, 149 * time.Millisecond} {
			time.Sleep(step)
			if got := time.Now().Add(tick.Until(period)); !got.Equal(next) {
				t.Errorf("at %v the next tick is %v, want %v", time.Now(), got, next)
			}
		}
	})
}
