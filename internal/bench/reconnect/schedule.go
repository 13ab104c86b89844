package reconnect

import (
	"math/rand/v2"
	"slices"
)

// schedule gives each device a fixed random phase within the telemetry interval, as independent timers would have.
// Bursts would fill a broker's batches for free, and even gaps would never let two messages meet.
// All times are in intervals.
type schedule struct {
	phases []float64 // ascending, from 0 to 1
	order  []int     // the device of each phase
	next   int
	now    float64 // since the start of the round that next belongs to
}

// newSchedule returns the same schedule for the same arguments, so that runs can be compared.
func newSchedule(devices int, seed uint64) *schedule {
	random := rand.New(rand.NewPCG(seed, 0))
	s := &schedule{phases: make([]float64, devices), order: random.Perm(devices)}
	for i := range s.phases {
		s.phases[i] = random.Float64()
	}
	slices.Sort(s.phases)
	return s
}

// advance visits the devices that have become due, and returns the time until the next one is.
func (s *schedule) advance(elapsed float64, visit func(device int)) float64 {
	for s.now += elapsed; s.phases[s.next] <= s.now; {
		visit(s.order[s.next])
		if s.next++; s.next == len(s.order) {
			s.next, s.now = 0, s.now-1
		}
	}
	return s.phases[s.next] - s.now
}
