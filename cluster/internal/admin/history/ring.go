package history

import (
	"slices"
	"sync"
	"time"
)

const (
	// interval is the time between two samples.
	interval = 10 * time.Second
	// kept is how many samples a ring has: those of a day, about 3 MiB. A new one replaces the oldest.
	kept = int(24 * time.Hour / interval)
)

// ring has the newest samples of a node.
type ring struct {
	mu sync.Mutex
	// Below mu:
	samples []sample
	oldest  int
}

func (r *ring) add(s *sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.samples) < kept {
		r.samples = append(r.samples, *s)
		return
	}
	r.samples[r.oldest] = *s
	r.oldest = (r.oldest + 1) % kept
}

// window is the question wire.AskHistory: the samples from FromMS up to ToMS, joined into steps.
type window struct {
	FromMS int64 `json:"from"`
	ToMS   int64 `json:"to"`
	StepMS int64 `json:"step"`
}

// windowOf ends with the last sample that every node has taken by now. Its steps begin at multiples of their
// length, so a chart keeps its shape from one question to the next.
func windowOf(now time.Time, span, step time.Duration) window {
	to := now.Add(-time.Second).Truncate(interval)
	from := to.Add(step - 1).Truncate(step).Add(-span)
	return window{FromMS: from.UnixMilli(), ToMS: to.UnixMilli(), StepMS: step.Milliseconds()}
}

func (w window) valid() bool {
	return w.StepMS >= interval.Milliseconds() && w.FromMS >= 0 && w.FromMS <= w.ToMS &&
		(w.ToMS-w.FromMS)/w.StepMS <= int64(kept)
}

// steps returns one sample for each step of a valid window in which the node has sampled, oldest first.
func (r *ring) steps(w window) []sample {
	out := make([]sample, (w.ToMS-w.FromMS)/w.StepMS+1)
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.samples {
		s := &r.samples[(r.oldest+i)%len(r.samples)]
		if s.AtMS < w.FromMS || s.AtMS >= w.ToMS {
			continue
		}
		n := (s.AtMS - w.FromMS) / w.StepMS
		out[n].AtMS = w.FromMS + n*w.StepMS
		out[n].extend(s)
	}
	return slices.DeleteFunc(out, func(s sample) bool { return s.Seconds == 0 })
}
