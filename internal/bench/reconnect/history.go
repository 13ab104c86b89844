package reconnect

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// waveGap is how long all devices must stay ready before another disconnect counts as a new wave.
const waveGap = 2 * time.Second

// history holds the observations of all groups.
type history struct {
	devices     int
	urls        []string
	acks        []ack
	changes     []change
	workerDrops []change
	faults      []span // named by the caller; the end is 0 unless the caller has set it
	failures    map[string]int
	readyAt     []int    // by broker
	wrongStatus []string // the topics that failed a status check

	ready, attempts, dropped, rejected, sessionsLost int
}

// span is the period of one wave.
type span struct {
	name     string
	from, to time.Duration
}

func newHistory(devices int, urls []string) history {
	return history{devices: devices, urls: urls, failures: map[string]int{}, readyAt: make([]int, len(urls))}
}

func (c change) delta() int {
	if c.Ready {
		return 1
	}
	return -1
}

func (h *history) add(s sample) {
	h.acks, h.changes = append(h.acks, s.Acks...), append(h.changes, s.Changes...)
	h.attempts += s.Attempts
	h.rejected += s.Rejected
	h.sessionsLost += s.SessionsLost
	for _, text := range s.Failures {
		h.failures[text]++
	}
	for _, c := range s.Changes {
		h.ready += c.delta()
		h.readyAt[c.Broker] += c.delta()
		if !c.Ready {
			h.dropped++
			h.failures["dropped: "+c.Reason]++
		}
	}
}

func (h *history) summarize(rep *Report, end time.Duration) {
	slices.SortStableFunc(h.changes, func(a, b change) int { return cmp.Compare(a.At, b.At) })
	rep.Ready, rep.Attempts, rep.Dropped, rep.Failures = h.ready, h.attempts, h.dropped, h.failures
	rep.Acked, rep.Rejected, rep.SessionsLost = len(h.acks), h.rejected, h.sessionsLost
	wrong := slices.Compact(slices.Sorted(slices.Values(h.wrongStatus)))
	rep.NotOnline, rep.NotOnlineExamples = len(wrong), wrong[:min(len(wrong), 5)]
	spans := h.spans(end)
	rep.ReadySeconds = spans[0].to.Seconds()
	rep.Connect = h.experience(spans[0], nil)
	rep.Waves = []Wave{}
	for _, s := range spans[1:] {
		rep.Waves = append(rep.Waves, h.wave(s))
	}
}

// spans returns the period of the first connect, followed by the waves. Before the first named wave,
// a wave lasts from a disconnect until all devices are ready again.
func (h *history) spans(end time.Duration) []span {
	spans, ready := []span{{to: end}}, 0
	for _, c := range h.changes {
		last := &spans[len(spans)-1]
		if ready == h.devices {
			if len(h.faults) > 0 && c.At >= h.faults[0].from {
				break
			}
			if len(spans) > 1 && c.At-last.to < waveGap {
				last.to = end
			} else {
				spans = append(spans, span{name: fmt.Sprintf("wave %d", len(spans)), from: c.At, to: end})
			}
		}
		if ready += c.delta(); ready == h.devices {
			last.to = c.At
		}
	}
	for i, s := range h.faults {
		if s.to == 0 && i+1 < len(h.faults) {
			s.to = h.faults[i+1].from
		}
		s.to = cmp.Or(s.to, end)
		spans = append(spans, s)
	}
	return spans
}

func (h *history) wave(s span) Wave {
	w := Wave{Name: s.name, StartSeconds: s.from.Seconds()}
	moved, away := map[int]bool{}, map[int]time.Duration{}
	var first, last, longest time.Duration
	for _, c := range h.changes {
		if c.At < s.from || c.At > s.to {
			continue
		}
		if !c.Ready {
			first = cmp.Or(first, c.At)
			moved[c.Device], away[c.Device] = true, c.At
		} else if since, ok := away[c.Device]; ok {
			last, longest = c.At, max(longest, c.At-since)
			delete(away, c.Device)
		}
	}
	for _, since := range away {
		last, longest = s.to, max(longest, s.to-since)
	}
	w.Moved, w.NotBack = len(moved), len(away)
	w.BackSeconds, w.LongestOutageSeconds = (last - first).Seconds(), longest.Seconds()
	w.Experience = h.experience(s, moved)
	return w
}

// experience covers the messages that were in flight at any time in s, except those of the moved devices.
func (h *history) experience(s span, moved map[int]bool) Experience {
	counts := func(a ack) bool { return a.At >= s.from && a.Sent <= s.to && !moved[int(a.Device)] }
	e := Experience{Puback: latencyOf(h.acks, counts)}
	for i, url := range h.urls {
		puback := latencyOf(h.acks, func(a ack) bool { return int(a.Broker) == i && counts(a) })
		e.Brokers = append(e.Brokers, Broker{URL: url, Puback: puback})
	}
	for _, c := range slices.Concat(h.changes, h.workerDrops) {
		if !c.Ready && c.At >= s.from && c.At <= s.to {
			e.Disconnects++
			e.Brokers[c.Broker].Disconnects++
		}
	}
	return e
}

// latencyOf summarizes the acknowledgements that match, or all of them if match is nil.
func latencyOf(acks []ack, match func(ack) bool) Latency {
	var times []time.Duration
	for _, a := range acks {
		if !a.Resent && (match == nil || match(a)) {
			times = append(times, a.At-a.Sent)
		}
	}
	return summarizeTimes(times)
}

func summarizeTimes(times []time.Duration) Latency {
	if len(times) == 0 {
		return Latency{}
	}
	slices.Sort(times)
	percentile := func(p int64) float64 { return float64(times[(int64(len(times))*p-1)/100].Microseconds()) / 1000 }
	return Latency{Count: len(times), P50: percentile(50), P99: percentile(99), Max: percentile(100)}
}
