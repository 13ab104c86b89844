package reconnect

import "testing"

func TestScheduleVisitsDevicesSinglyOncePerInterval(t *testing.T) {
	const devices, rounds, rounding = 100, 3, 1e-12
	s, visits := newSchedule(devices, 0), map[int]int{}
	visit := func(device int) { visits[device]++ }
	elapsed, pause := 0.0, s.advance(0, visit)
	for range devices * rounds {
		elapsed += pause
		pause = s.advance(pause+rounding, visit)
	}
	if elapsed > rounds || elapsed+pause < rounds {
		t.Errorf("%d rounds took %f intervals", rounds, elapsed)
	}
	for device := range devices {
		if visits[device] != rounds {
			t.Errorf("device %d: %d visits, want %d", device, visits[device], rounds)
		}
	}
}
