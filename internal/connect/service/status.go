package service

import (
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
)

// rateTicks is over how many ticks a rate is taken.
const rateTicks = 5

// Status is the answer to GET /status.
type Status struct {
	Instance   string `json:"instance"`
	Connectors []Row  `json:"connectors"`
	// ReloadError says why the files on disk are not those that run.
	ReloadError string `json:"reload_error,omitempty"`
}

// Row is one connector. Its counts begin with the process.
type Row struct {
	Name  string `json:"name"`
	State string `json:"state"`
	// AgeSeconds is the age of the oldest message in hand.
	AgeSeconds float64 `json:"age_s"`
	// Rate is stored messages a second.
	Rate       float64 `json:"rate"`
	Held       int     `json:"held"`
	WindowFull bool    `json:"window_full"`
	Stored     int64   `json:"stored"`
	Filtered   int64   `json:"filtered"`
	Looped     int64   `json:"looped"`
	Dead       int64   `json:"dead"`
	Dropped    int64   `json:"dropped"`
	Failures   int64   `json:"failures"`
	// Repeated counts those of the stored messages that the target had already.
	Repeated     int64    `json:"repeated"`
	SessionsLost int64    `json:"sessions_lost"`
	Missed       int64    `json:"missed"`
	Expired      int64    `json:"expired"`
	Emptying     []string `json:"emptying,omitempty"`
	Error        string   `json:"error,omitempty"`

	latency prometheus.Histogram
}

// Ready reports whether every connector runs.
func (s Status) Ready() bool {
	return !slices.ContainsFunc(s.Connectors, func(r Row) bool { return r.State != flow.Running.String() })
}

// tally has the counts of a connector through all its reloads.
type tally struct {
	flow.Counters
	latency prometheus.Histogram
	stored  []int64 // at the last ticks; under Service.mu
}

func newTally(name string) *tally {
	t := &tally{latency: newLatency(name), stored: []int64{0}}
	t.Latency = t.latency
	return t
}

func (s *Service) takeRates() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.connectors {
		t := c.tally
		t.stored = append(t.stored[max(0, len(t.stored)-rateTicks):], t.Stored.Load())
	}
}

func (t *tally) rate() float64 {
	last := len(t.stored) - 1
	return float64(t.stored[last]-t.stored[0]) / (float64(max(last, 1)) * tick.Seconds())
}

func (s *Service) status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := Status{Instance: s.instance, Connectors: []Row{}}
	if s.reloadErr != nil {
		status.ReloadError = s.reloadErr.Error()
	}
	for _, name := range slices.Sorted(maps.Keys(s.connectors)) {
		c := s.connectors[name]
		now, t := c.worst(), c.tally
		status.Connectors = append(status.Connectors, Row{
			Name: name, State: now.State.String(), AgeSeconds: now.Age.Seconds(), Rate: t.rate(),
			Held: now.Held, WindowFull: now.Full, Emptying: c.former(), Error: now.Error,
			Stored: t.Stored.Load(), Filtered: t.Filtered.Load(), Looped: t.Looped.Load(), Dead: t.Dead.Load(),
			Dropped: t.Dropped.Load(), Failures: t.Failures.Load(), latency: t.latency,
			Repeated: t.Repeated.Load(), SessionsLost: t.SessionsLost.Load(), Missed: t.Missed.Load(),
			Expired: t.Expired.Load(),
		})
	}
	return status
}

// worst sums up the sessions.
func (c *connector) worst() (all flow.Status) {
	for _, s := range c.sessions {
		one := s.Status()
		if one.State > all.State {
			all.State, all.Error = one.State, one.Error
		}
		all.Held, all.Age, all.Full = all.Held+one.Held, max(all.Age, one.Age), all.Full || one.Full
	}
	return all
}
