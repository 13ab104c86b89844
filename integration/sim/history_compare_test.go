package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// certainPercent is how many verdicts must be certain without faults and within the journal's limits.
const certainPercent = 99

// isCertain reports whether a verdict claims to know what became of its message.
func isCertain(f *view.MessageFate) bool {
	return !f.Uncertain && f.Outcome != view.OutcomeUnknown && f.Outcome != view.OutcomeSummarized
}

// objection says what is wrong with a verdict, or returns "".
func (t *truth) objection(f *view.MessageFate) string {
	for i := range f.Records {
		if e := &f.Records[i]; !t.supports(e) {
			return "has a record of the kind " + e.Kind + " that its client contradicts"
		}
	}
	if f.Outcome == view.OutcomeSummarized && t.stream.withinLimits() {
		return "is summarized within the journal's limits"
	}
	if f.Uncertain || f.Outcome == view.OutcomeUnknown {
		return ""
	}
	said := outcomeNamed(f.Outcome)
	subscribed := slices.ContainsFunc(t.stream.consumers, func(c *consumer) bool {
		return !c.clean && c.rounds[0] != notYetSubscribed && c.rounds[t.round] != endsSession
	})
	switch {
	case isCertain(f) && said&t.overall() == 0:
		return fmt.Sprintf("is called %s, but is %v", f.Outcome, t.overall())
	case f.Problem && said&(isDelivered|isAcknowledged) != 0, !f.Problem && said&(isRefused|isDropped|isExpired) != 0:
		return fmt.Sprintf("is called %s with problem=%v", f.Outcome, f.Problem)
	case subscribed && strings.Contains(f.Cause, "No subscription matched"):
		return "is said to match no subscription"
	}
	return t.recipientObjection(f)
}

// supports reports whether a record of a delivery or an acknowledgement agrees with its client. Missing records
// are no excuse for a false one, so this applies to uncertain verdicts too.
func (t *truth) supports(e *view.HistoryRecord) bool {
	if e.Client == "" || e.Count > 0 || e.Kind != "delivered" && e.Kind != "acknowledged" {
		return true
	}
	return e.Kind == "delivered" && t.unsure[e.Client] || slices.ContainsFunc(t.receipts, func(r receipt) bool {
		return r.consumer.name == e.Client && (e.Kind == "delivered" || r.qos > 0 && r.answer != ignores)
	})
}

// recipientObjection checks each recipient that a verdict names, and that a certain verdict omits none.
func (t *truth) recipientObjection(f *view.MessageFate) string {
	named := map[string]bool{}
	for _, r := range f.Recipients {
		name, said := cmp.Or(r.Share, r.Client), outcomeNamed(r.Outcome)
		received := slices.ContainsFunc(t.receipts, func(got receipt) bool {
			return got.recipient == name && got.consumer.name == r.Client && got.answer == acknowledges
		})
		switch {
		case named[name] || t.recipients[name] == 0:
			return "names a recipient twice, or one that does not exist"
		case r.Outcome == view.OutcomeSummarized && !isCertain(f):
		case said&t.recipients[name] == 0:
			return fmt.Sprintf("is called %s for a recipient for which it is %v", r.Outcome, t.recipients[name])
		case said == isAcknowledged && !received:
			return "names the wrong member of a shared subscription"
		}
		named[name] = true
	}
	if !isCertain(f) || f.Outcome == view.OutcomeRefused {
		return ""
	}
	for name, o := range t.recipients {
		// A node that fails to pass a message on cannot name the subscribers at the other end.
		unnamedLoss := o&isDropped != 0 && slices.ContainsFunc(f.Records, func(e view.HistoryRecord) bool {
			return e.Kind == "dropped" && e.Client == ""
		})
		if !named[name] && o&(isUnmatched|isUnreached) == 0 && !unnamedLoss {
			return fmt.Sprintf("omits a recipient for which it is %v", o)
		}
	}
	if f.Matched < len(named) || f.Matched > len(t.recipients) {
		return "has the wrong number of recipients"
	}
	return ""
}

// mayBeUnlisted reports whether an answer may lack the publish: if the node may never have read it, or if the
// answer admits that this node's records of that time are missing.
func (t *truth) mayBeUnlisted(c *view.Coverage) bool {
	sentTo := func(node string) bool { return node == t.node || slices.Contains(t.resentTo, node) }
	return !t.arrived && len(t.receipts) == 0 ||
		slices.ContainsFunc(c.Missing, func(m view.MissingNode) bool { return sentTo(m.Node) }) ||
		slices.ContainsFunc(c.Gaps, func(g view.HistoryGap) bool {
			return sentTo(g.Node) && g.Cause == "crash" && (g.Node != t.node || !g.To.Before(t.nodeTime))
		})
}

// evidence describes a message as the clients and the history saw it.
func (t *truth) evidence(f *view.MessageFate) string {
	const layout = time.TimeOnly + ".0000"
	var b strings.Builder
	fmt.Fprintf(&b, "%s, %d bytes, QoS %d, sent to %s at %s, answered=%v\n  clients: %.400s\n",
		t.topic, t.size, t.qos, t.node, t.at.UTC().Format(layout), t.answered, fmt.Sprint(t.recipients))
	for _, r := range t.receipts[:min(len(t.receipts), 6)] {
		fmt.Fprintf(&b, "    %s %s received it for %s\n", r.at.UTC().Format(layout), r.consumer.name, r.recipient)
	}
	if f != nil {
		fmt.Fprintf(&b, "  history: %s\n", f.Cause)
		for _, e := range slices.Concat([]view.HistoryRecord{f.Publish}, f.Records[:min(len(f.Records), 12)]) {
			fmt.Fprintf(&b, "    %s %s %s\n", e.At.UTC().Format(layout), e.Node, e.Text)
		}
	}
	return b.String()
}

// verdictCounts counts each message once for each query.
type verdictCounts struct{ certain, uncertain, summarized, unlisted, wrong int }

func (c verdictCounts) sum() int {
	return c.certain + c.uncertain + c.summarized + c.unlisted + c.wrong
}

func (c verdictCounts) String() string {
	return fmt.Sprintf("%d verdicts: %d certain (%.2f %%), %d uncertain, %d summarized, %d unlisted, %d wrong",
		c.sum(), c.certain, 100*float64(c.certain)/float64(max(c.sum(), 1)), c.uncertain, c.summarized, c.unlisted, c.wrong)
}

// examples counts similar findings and keeps the first of each.
type examples map[string]example

type example struct {
	count int
	first string
}

func (e *examples) add(class, where string, t *truth, f *view.MessageFate) {
	if *e == nil {
		*e = examples{}
	}
	class = fmt.Sprintf("a message of the stream %q %s", t.stream.name, class)
	x := (*e)[class]
	if x.count++; x.count == 1 {
		x.first = where + ": " + t.evidence(f)
	}
	(*e)[class] = x
}

func (e *examples) fail(t *testing.T) {
	for _, class := range slices.Sorted(maps.Keys(*e)) {
		t.Errorf("%d times, %s\n%s", (*e)[class].count, class, (*e)[class].first)
	}
}

// verdictTotals sums up the comparisons of all seeds.
type verdictTotals struct {
	mu                      sync.Mutex
	seeds, messages         int
	healthy, beyond, faulty verdictCounts
	// ambiguous counts the certain verdicts for which the clients allow more than one outcome.
	ambiguous       int
	wrong, doubtful examples
}

func (v *verdictTotals) addMessages(n int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.seeds, v.messages = v.seeds+1, v.messages+n
}

// compare checks one complete answer of the history. faults says whether the run has had any so far.
func (v *verdictTotals) compare(where string, faults bool, truths map[messageKey]*truth, answer view.MessageHistory) error {
	fates, counted := map[messageKey][]*view.MessageFate{}, map[string]int{}
	for i := range answer.Messages {
		f := &answer.Messages[i]
		switch key := (messageKey{f.Publish.Topic, int(f.Publish.Size)}); {
		case f.Publish.MessageID == "" && f.Publish.Count > 0:
			counted[key.topic] += int(f.Publish.Count)
		case truths[key] == nil || fates[key] != nil && !truths[key].stream.retransmits:
			return fmt.Errorf("%s: the history lists a publish that no client sent, or lists it twice: %+v", where, f.Publish)
		default:
			fates[key] = append(fates[key], f)
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for key, t := range truths {
		counts := &v.healthy
		if faults {
			counts = &v.faulty
		} else if !t.stream.withinLimits() {
			counts = &v.beyond
		}
		switch {
		case fates[key] != nil:
			for _, f := range fates[key] {
				v.count(counts, where, t, f)
			}
		case t.mayBeUnlisted(&answer.Coverage):
			counts.unlisted++
		case t.stream.burst && counted[key.topic] > 0:
			counted[key.topic]--
			counts.summarized++
		default:
			counts.wrong++
			v.wrong.add("is not listed, and no gap explains that", where, t, nil)
		}
	}
	return nil
}

func (v *verdictTotals) count(counts *verdictCounts, where string, t *truth, f *view.MessageFate) {
	switch why := t.objection(f); {
	case why != "":
		counts.wrong++
		v.wrong.add(why, where, t, f)
	case isCertain(f):
		counts.certain++
		if o := t.overall(); o&(o-1) != 0 {
			v.ambiguous++
		}
	case f.Outcome == view.OutcomeSummarized:
		counts.summarized++
	default:
		if counts.uncertain++; counts == &v.healthy {
			v.doubtful.add("is uncertain without a fault", where, t, f)
		}
	}
}

// report prints the totals, and fails the test if a verdict is wrong or too few are certain.
func (v *verdictTotals) report(t *testing.T) {
	v.wrong.fail(t)
	if 100*v.healthy.certain < certainPercent*v.healthy.sum() {
		v.doubtful.fail(t)
		t.Errorf("without faults and within the journal's limits, less than %d %% of the verdicts are certain", certainPercent)
	}
	if v.seeds > 0 {
		fmt.Printf("%d seeds, %d messages, %d wrong verdicts\n", v.seeds, v.messages, v.healthy.wrong+v.beyond.wrong+v.faulty.wrong)
		fmt.Printf("  no faults, within the limits: %v\n  no faults, beyond the limits: %v\n  with faults: %v\n", v.healthy, v.beyond, v.faulty)
		fmt.Printf("  for %d certain verdicts, the clients allow more than one outcome\n", v.ambiguous)
	}
}

// TestHistoryCheckObjects falsifies a correct verdict in each way that the check must notice.
func TestHistoryCheckObjects(t *testing.T) {
	const share = "$share/a/s/#"
	s := &stream{name: "s"}
	reader, worker := s.addReader(1), s.add(1, staysOffline, staysOffline, share)
	reader.conduct, worker.conduct = acknowledges, staysOffline
	truth := new(historyRun).truthOf(&sentMessage{
		stream: s, qos: 1, at: time.Unix(1, 0), answered: true,
		receipts: []receipt{{consumer: reader, recipient: reader.name, conn: &consumerConn{}, qos: 1, answer: acknowledges}},
	})
	for name, falsify := range map[string]func(*view.MessageFate){
		"nothing":            func(*view.MessageFate) {},
		"better outcome":     func(f *view.MessageFate) { f.Outcome = view.OutcomeAcknowledged },
		"worse outcome":      func(f *view.MessageFate) { f.Outcome = view.OutcomeUnacknowledged },
		"needless summary":   func(f *view.MessageFate) { f.Outcome = view.OutcomeSummarized },
		"recipient outcome":  func(f *view.MessageFate) { f.Recipients[0].Outcome = view.OutcomeQueued },
		"omitted recipient":  func(f *view.MessageFate) { f.Recipients = f.Recipients[:1] },
		"invented recipient": func(f *view.MessageFate) { f.Recipients = append(f.Recipients, view.Recipient{Client: "other"}) },
		"number matched":     func(f *view.MessageFate) { f.Matched = 3 },
		"invented record": func(f *view.MessageFate) {
			f.Uncertain, f.Records = true, []view.HistoryRecord{{Kind: "delivered", Client: worker.name}}
		},
	} {
		f := view.MessageFate{Outcome: view.OutcomeQueued, Matched: 2, Recipients: []view.Recipient{
			{Client: reader.name, Outcome: view.OutcomeAcknowledged}, {Share: share, Outcome: view.OutcomeQueued},
		}}
		falsify(&f)
		if why := truth.objection(&f); (why == "") != (name == "nothing") {
			t.Errorf("%s: the objection is %q", name, why)
		}
	}
}
