package reconnect

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// Report is the result of a run.
type Report struct {
	Prefix    string `json:"prefix"`
	Devices   int    `json:"devices"`
	Processes int    `json:"processes"`
	// Ready is the number of devices that were ready at the end.
	Ready int `json:"ready"`
	// ReadySeconds is the time until all devices were ready, or the length of the run if they never were.
	ReadySeconds float64    `json:"ready_seconds"`
	Attempts     int        `json:"attempts"`
	Dropped      int        `json:"dropped"`
	Connect      Experience `json:"connect"`
	Waves        []Wave     `json:"waves"`
	Load         *Load      `json:"load,omitempty"`
	// Failures counts failed attempts and disconnects by cause.
	Failures map[string]int `json:"failures"`
	// SessionsLost counts the reconnects at which the broker no longer had a device's persistent session.
	SessionsLost int `json:"sessions_lost"`

	Acked             int   `json:"acked"`
	Rejected          int   `json:"rejected"`
	Delivered         int64 `json:"delivered"`
	Duplicates        int64 `json:"duplicates"`
	WorkerDisconnects int   `json:"worker_disconnects"`

	// Checked is true if the final checks ran, which set the remaining fields.
	Checked           bool     `json:"checked"`
	Lost              int      `json:"lost"`
	Unacknowledged    int      `json:"unacknowledged"`
	NotOnline         int      `json:"not_online"`
	NotOnlineExamples []string `json:"not_online_examples,omitempty"`
}

// Latency summarizes the times from PUBLISH to PUBACK, or to a worker, in milliseconds.
type Latency struct {
	Count int     `json:"count"`
	P50   float64 `json:"p50_ms"`
	P99   float64 `json:"p99_ms"`
	Max   float64 `json:"max_ms"`
}

// Experience is the service that ready devices received during a period. Disconnects include those of workers.
type Experience struct {
	Disconnects int      `json:"disconnects"`
	Puback      Latency  `json:"puback"`
	Brokers     []Broker `json:"brokers"`
}

// Broker is the part of an Experience that belongs to one address.
type Broker struct {
	URL         string  `json:"url"`
	Disconnects int     `json:"disconnects"`
	Puback      Latency `json:"puback"`
}

// Wave describes the effect of one fault. Its latencies cover only the devices that stayed connected.
type Wave struct {
	Name         string  `json:"name"`
	StartSeconds float64 `json:"start_seconds"`
	Moved        int     `json:"moved"`
	NotBack      int     `json:"not_back"`
	// BackSeconds is the time from the first disconnect until the last device was ready again.
	BackSeconds float64 `json:"back_seconds"`
	// LongestOutageSeconds is the longest time that one device took from its disconnect until it was ready.
	LongestOutageSeconds float64 `json:"longest_outage_seconds"`
	Experience
}

// Load describes the period of Config.Load and the recovery from it.
type Load struct {
	Seconds   float64 `json:"seconds"`
	Offered   float64 `json:"offered_per_second"`
	Acked     float64 `json:"acked_per_second"`
	Delivered float64 `json:"delivered_per_second"`
	Puback    Latency `json:"puback"`
	// Delivery is the time from PUBLISH to a worker of the messages sent in the period, even if they arrived after it.
	Delivery Latency `json:"delivery"`
	// NormalMillis is the highest PUBACK p99 that counts as normal: twice that before the load, at least 100.
	NormalMillis    float64 `json:"normal_ms"`
	Recovered       bool    `json:"recovered"`
	RecoverySeconds float64 `json:"recovery_seconds"`
}

// Problems lists the checks that failed.
func (r *Report) Problems() (problems []string) {
	add := func(failed bool, format string, args ...any) {
		if failed {
			problems = append(problems, fmt.Sprintf(format, args...))
		}
	}
	add(r.Ready < r.Devices, "only %d of %d devices are ready", r.Ready, r.Devices)
	add(!r.Checked, "the final checks did not run")
	add(r.Lost > 0, "%d acknowledged messages reached no worker", r.Lost)
	add(r.Unacknowledged > 0, "%d messages on open connections got no PUBACK", r.Unacknowledged)
	add(r.NotOnline > 0, "%d retained statuses are not online, such as %v", r.NotOnline, r.NotOnlineExamples)
	add(r.Load != nil && !r.Load.Recovered, "latency did not return to normal after the load")
	return problems
}

// Print writes the report as text.
func (r *Report) Print(out io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "devices: %d of %d ready, %d connection attempts\n", r.Ready, r.Devices, r.Attempts)
	fmt.Fprintf(&b, "first connect: %.1f s\n", r.ReadySeconds)
	r.Connect.print(&b)
	for _, w := range r.Waves {
		fmt.Fprintf(&b, "%s at %.1f s: %d devices dropped, %d back after %.1f s, longest outage %.1f s\n",
			w.Name, w.StartSeconds, w.Moved, w.Moved-w.NotBack, w.BackSeconds, w.LongestOutageSeconds)
		w.print(&b)
	}
	if l := r.Load; l != nil {
		fmt.Fprintf(&b, "load: %.0f/s offered, %.0f/s acknowledged, %.0f/s delivered\n  %s\n", l.Offered, l.Acked, l.Delivered, l.Puback)
		fmt.Fprintf(&b, "  %s\n", l.Delivery.describe("delivery"))
		if l.Recovered {
			fmt.Fprintf(&b, "  latency was normal %.1f s after the load\n", l.RecoverySeconds)
		}
	}
	for _, text := range slices.Sorted(maps.Keys(r.Failures)) {
		fmt.Fprintf(&b, "%d times %s\n", r.Failures[text], text)
	}
	fmt.Fprintf(&b, "telemetry: %d acknowledged, %d rejected, %d delivered, %d duplicates, %d worker disconnects\n",
		r.Acked, r.Rejected, r.Delivered, r.Duplicates, r.WorkerDisconnects)
	if r.SessionsLost > 0 {
		fmt.Fprintf(&b, "sessions: %d lost\n", r.SessionsLost)
	}
	if r.Checked {
		fmt.Fprintf(&b, "checks: %d messages lost, %d statuses not online\n", r.Lost, r.NotOnline)
	}
	_, err := io.WriteString(out, b.String())
	return err
}

func (e Experience) print(b *strings.Builder) {
	fmt.Fprintf(b, "  all brokers: %d disconnects, %s\n", e.Disconnects, e.Puback)
	if len(e.Brokers) == 1 {
		return
	}
	for _, broker := range e.Brokers {
		fmt.Fprintf(b, "  %s: %d disconnects, %s\n", broker.URL, broker.Disconnects, broker.Puback)
	}
}

func (l Latency) String() string { return l.describe("PUBACK") }

func (l Latency) describe(event string) string {
	if l.Count == 0 {
		return "no " + event + " measured"
	}
	return fmt.Sprintf("%s p50 %.1f ms, p99 %.1f ms, max %.1f ms (%d messages)", event, l.P50, l.P99, l.Max, l.Count)
}
