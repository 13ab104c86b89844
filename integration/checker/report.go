package checker

import (
	"encoding/json"
	"fmt"
	"math"
	"sort"
	"strings"
	"time"
)

// Violation is one broken promise with the few events that show it.
type Violation struct {
	Rule string // I1, I2, ...
	Text string
	// Slice is sorted by time.
	Slice []Event
}

// String prints the rule, the sentence and the slice, an event a line.
func (v Violation) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s", v.Rule, v.Text)
	for _, e := range v.Slice {
		line, err := json.Marshal(e)
		if err != nil {
			line = fmt.Appendf(nil, "%+v", e)
		}
		fmt.Fprintf(&b, "\n    %s", line)
	}
	return b.String()
}

// violationsKept is how many violations of a rule a report keeps; all are counted.
const violationsKept = 5

// Report is what a history shows.
type Report struct {
	// Count has every violation by rule, Violations the first few of each.
	Count      map[string]int
	Violations []Violation

	Events      int
	Connects    int
	Faults      int
	Acked       [3]int // publishes by QoS that were promised
	Refused     int
	Unknown     int // publishes without an answer
	Deliveries  int
	MustReach   int            // pairs of an acked publish and a session that it must reach
	Duplicates  map[string]int // repeated deliveries of QoS 1, by row of docs/reliability.md
	Exemptions  map[string]int // everything that the rules excused, by row
	Rerouted    int            // duplicates under D3 within one session or shared subscription
	Retransmits int            // QoS 2 deliveries that repeat one packet id with DUP
	ClientFault int            // QoS 2 duplicates that follow from a publisher that broke the protocol
	ShareMust   int            // pairs of an acked publish and a share one of whose members must process it
	Excused     int            // of them: perhaps sent with QoS 2 to a member whose session then ended (v5:MQTT-4.8.2-5)
	Stalls      []Stall        // the longest ones of all shares, longest first
	Wills       int            // connections with a will whose outcome is certain
	Reads       int            // of retained messages
	Forbidden   int            // publishes and subscriptions that were tried after their revocation
	Frozen      time.Duration  // in which the clients could do nothing: no limit of time counts it
	Undrained   []string       // sessions with durable subscriptions that never drained: I1 says nothing of them
	Streams     StreamCounts
	Commands    map[string]int // final receipts by state and reason or code, and confirmed keyed publishes

	Observations int // times that a client has seen which value of a changing key was in force
}

// Check reads a history and holds it against the rules. The error is a history that cannot be one.
func Check(events []Event) (*Report, error) { return CheckSlow(events, 0) }

// CheckSlow is Check for a machine that may stand still for so long, which limits of time do not count.
func CheckSlow(events []Event, standstill time.Duration) (*Report, error) {
	x, err := newIndex(events, int64(standstill))
	if err != nil {
		return nil, err
	}
	r := &Report{Count: map[string]int{}, Duplicates: map[string]int{}, Events: len(events), Faults: len(x.faults), Frozen: time.Duration(x.frozenIn(0, math.MaxInt64))}
	r.Exemptions, r.Commands = map[string]int{}, map[string]int{}
	x.checkSessions(r)
	w := x.checkDeliveries(r)
	x.checkTakeovers(r)
	x.checkWills(r, w.seen)
	w.checkRegisters()
	w.checkStoredOrder()
	w.checkLastValues()
	w.checkLoss()
	x.checkShares(r, w.seen)
	x.checkDropped(r)
	x.checkChanges(r)
	x.checkCommands(r)
	if err := x.checkStreams(r); err != nil {
		return nil, err
	}
	return r, nil
}

// OK tells that no rule was broken.
func (r *Report) OK() bool { return len(r.Count) == 0 }

func (r *Report) add(rule, text string, slice ...*Event) {
	r.Count[rule]++
	if r.Count[rule] > violationsKept {
		return
	}
	v := Violation{Rule: rule, Text: text}
	for _, e := range slice {
		if e != nil {
			v.Slice = append(v.Slice, *e)
		}
	}
	sort.SliceStable(v.Slice, func(i, j int) bool { return v.Slice[i].T < v.Slice[j].T })
	r.Violations = append(r.Violations, v)
}

// String is the summary and the violations.
func (r *Report) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d events, %d connects, %d faults; acked %d QoS 1 and %d QoS 2 (%d QoS 0 sent), %d refused, %d without an answer; "+
		"%d deliveries for %d promised; QoS 1 duplicates by explanation %v; %d QoS 2 retransmits, %d QoS 2 duplicates by the publisher's fault",
		r.Events, r.Connects, r.Faults, r.Acked[1], r.Acked[2], r.Acked[0], r.Refused, r.Unknown, r.Deliveries, r.MustReach, r.Duplicates, r.Retransmits, r.ClientFault)
	if n := r.Acked[1] + r.Acked[2]; n > 0 && r.Count["I1"] == 0 {
		fmt.Fprintf(&b, "; 0 lost of %d acked: the rate is below %.1e (95 %%)", n, 3/float64(n))
	}
	if r.ShareMust > 0 {
		fmt.Fprintf(&b, "; shares: %d promised to a member, %d of them excused, longest stalls %v", r.ShareMust, r.Excused, r.Stalls)
	}
	if r.Wills+r.Reads > 0 {
		fmt.Fprintf(&b, "; %d wills judged, %d retained reads", r.Wills, r.Reads)
	}
	if r.Observations > 0 {
		fmt.Fprintf(&b, "; %d values observed", r.Observations)
	}
	if r.Streams != (StreamCounts{}) {
		fmt.Fprintf(&b, "; streams and queues %+v", r.Streams)
	}
	if len(r.Commands) > 0 {
		fmt.Fprintf(&b, "; commands %v", r.Commands)
	}
	if len(r.Exemptions) > 0 {
		fmt.Fprintf(&b, "; exemptions by row of docs/reliability.md %v", r.Exemptions)
	}
	if r.Frozen > 0 {
		fmt.Fprintf(&b, "; the clients themselves did not run for %v", r.Frozen.Round(time.Millisecond))
	}
	if len(r.Undrained) > 0 {
		fmt.Fprintf(&b, "\nnot drained, so not checked for loss: %v", r.Undrained)
	}
	if r.OK() {
		b.WriteString("\nno violation")
		return b.String()
	}
	fmt.Fprintf(&b, "\nVIOLATIONS %v", r.Count)
	for _, v := range r.Violations {
		b.WriteString("\n")
		b.WriteString(v.String())
	}
	return b.String()
}
