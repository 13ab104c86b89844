package habit

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"
)

// Outcome says why the work stopped.
type Outcome string

// The outcomes of a run.
const (
	Finished    Outcome = "finished" // The broker responded to every request.
	Stalled     Outcome = "stalled"  // Clients were still waiting after Config.Drain without progress.
	TimedOut    Outcome = "timeout"
	Interrupted Outcome = "interrupted"
)

// cut reports whether messages may still have been on their way.
func (o Outcome) cut() bool { return o == TimedOut || o == Interrupted }

// Report is the result of a run.
type Report struct {
	Prefix       string    `json:"prefix"`
	Scale        float64   `json:"scale"`
	Outcome      Outcome   `json:"outcome"`
	Habits       []Result  `json:"habits"`
	Bystander    Bystander `json:"bystander"`
	CleanupError string    `json:"cleanup_error,omitempty"`
}

// Result is the result of one habit.
type Result struct {
	Name      string  `json:"name"`
	Expected  int     `json:"expected"`
	Received  int     `json:"received"` // without duplicates
	Seconds   float64 `json:"seconds"`  // until the last one was received
	PerSecond float64 `json:"per_second"`
	Checks

	kind     resultKind
	complete bool
}

// Bystander is the result of the quiet clients.
type Bystander struct {
	LongestWaitSeconds float64 `json:"longest_wait_seconds"` // for both the PUBACK and the message
	Checks
}

// Checks counts what went wrong for a group of clients, including during the setup.
type Checks struct {
	Dropped      int64  `json:"dropped"` // connections
	Refused      int64  `json:"refused"` // connection attempts, SUBSCRIBE packets and messages
	Missing      *int   `json:"missing"` // deliveries of acknowledged messages; nil means unknown
	Duplicates   int64  `json:"duplicates"`
	FirstDrop    string `json:"first_drop,omitempty"`
	FirstRefusal string `json:"first_refusal,omitempty"`
}

func seconds(d time.Duration) float64 { return float64(d.Milliseconds()) / 1000 }

func (r *Result) update(s *scene, elapsed time.Duration) {
	r.complete = s.complete()
	if n := int(s.received.Load()); n > r.Received {
		r.Received, r.Seconds, r.PerSecond = n, seconds(elapsed), math.Round(float64(n)/elapsed.Seconds())
	}
}

func (s *scene) checks(cut bool) Checks {
	c := Checks{
		Dropped: s.drops.count.Load(), Refused: s.refusals.count.Load(), Duplicates: s.duplicates.Load(),
		FirstDrop: s.drops.example(), FirstRefusal: s.refusals.example(),
	}
	// The messages of a dropped client may be waiting in its session.
	if missing := s.missing(); !cut && (missing == 0 || c.Dropped == 0) {
		c.Missing = &missing
	}
	return c
}

func (c Checks) problems(name string) (list []string) {
	if c.Dropped > 0 {
		list = append(list, fmt.Sprintf("%s: %d connections were dropped", name, c.Dropped))
	}
	if c.Missing != nil && *c.Missing > 0 {
		list = append(list, fmt.Sprintf("%s: %d acknowledged messages are missing", name, *c.Missing))
	}
	return list
}

// Problems returns the reasons for which the run has failed.
func (r *Report) Problems() (list []string) {
	for _, h := range r.Habits {
		list = append(list, h.problems(h.Name)...)
		if h.kind == reliable && h.Received < h.Expected {
			list = append(list, fmt.Sprintf("%s: only %d of %d messages arrived", h.Name, h.Received, h.Expected))
		}
	}
	list = append(list, r.Bystander.problems("bystander")...)
	if r.Bystander.Refused > 0 {
		list = append(list, fmt.Sprintf("bystander: %d messages were refused", r.Bystander.Refused))
	}
	if r.Outcome != Finished {
		list = append(list, fmt.Sprintf("the work did not finish (%s)", r.Outcome))
	}
	if r.CleanupError != "" {
		list = append(list, r.CleanupError)
	}
	return list
}

func (c Checks) text() string {
	missing := "unknown"
	if c.Missing != nil {
		missing = strconv.Itoa(*c.Missing)
	}
	text := fmt.Sprintf("dropped %d, refused %d, missing %s, duplicates %d\n", c.Dropped, c.Refused, missing, c.Duplicates)
	if c.FirstDrop != "" {
		text += fmt.Sprintf("  first drop: %q\n", c.FirstDrop)
	}
	if c.FirstRefusal != "" {
		text += fmt.Sprintf("  first refusal: %q\n", c.FirstRefusal)
	}
	return text
}

// Print writes the report as text.
func (r *Report) Print(w io.Writer) error {
	var b strings.Builder
	for _, h := range r.Habits {
		fmt.Fprintf(&b, "%s: %d of %d in %.2fs, %.0f/s; %s", h.Name, h.Received, h.Expected, h.Seconds, h.PerSecond, h.text())
	}
	fmt.Fprintf(&b, "bystander: longest wait %.3fs; %s", r.Bystander.LongestWaitSeconds, r.Bystander.text())
	fmt.Fprintf(&b, "outcome: %s\n", r.Outcome)
	_, err := io.WriteString(w, b.String())
	return err
}
