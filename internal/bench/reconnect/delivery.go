package reconnect

import "time"

// arrival is the first delivery of a message to a worker.
type arrival struct {
	key uint64
	at  time.Duration // since workers.start
}

// key returns the header of the message's payload.
func (a ack) key() uint64 { return uint64(a.Device)<<32 | uint64(a.Seq) }

// arrivalTimes returns the arrivals by key, with times that count from start.
func (w *workers) arrivalTimes(start time.Time) map[uint64]time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	times, offset := make(map[uint64]time.Duration, len(w.arrivals)), start.Sub(w.start)
	for _, a := range w.arrivals {
		times[a.key] = a.at - offset
	}
	return times
}

// deliveryOf summarizes the times from PUBLISH to a worker of the acknowledged messages that were sent in s. A message
// that has not arrived counts as waiting until end. Like latencyOf, it omits those that were resent after a reconnect.
func deliveryOf(acks []ack, arrivals map[uint64]time.Duration, s span, end time.Duration) Latency {
	var times []time.Duration
	for _, a := range acks {
		if a.Resent || a.Sent < s.from || a.Sent > s.to {
			continue
		}
		at, arrived := arrivals[a.key()]
		if !arrived {
			at = end
		}
		times = append(times, at-a.Sent)
	}
	return summarizeTimes(times)
}
