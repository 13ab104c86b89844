package checker

import (
	"slices"
	"strings"
)

const (
	// transit is how much earlier or later than the client a healthy broker may see something happen.
	transit = int64(1e9)
	// settling is how long a healthy cluster may take to finish work that is due.
	settling = int64(3e9)
	// recovery is how long the effects of a fault may outlast it: two default node leases.
	recovery = int64(10e9)
)

// outage is the extent of one fault.
type outage struct {
	from, to   int64
	nodes      []string // empty if any node may be affected
	crash      bool     // the processes of the nodes died at from
	wrongClock bool
}

// rollback is a restore. It may undo whatever happened between the start of the backup and at.
type rollback struct {
	backup, at int64
	wrongClock bool
}

// timeline holds the faults and restores of a history, each in the order of their start.
type timeline struct {
	standstill int64 // ns that the machine may have stood still
	outages    []outage
	rollbacks  []rollback
	noQuorum   []*Event
}

func newTimeline(events []Event, standstill int64) timeline {
	t := timeline{standstill: standstill}
	var open []int
	var backup int64
	for i := range events {
		e := &events[i]
		switch {
		case e.Kind == NoQuorum:
			t.noQuorum = append(t.noQuorum, e)
		case e.Kind == Backup:
			backup = e.T
		case e.Kind == Fault && e.Healed:
			for _, at := range open {
				t.outages[at].to = e.T
			}
			open = nil
		case e.Kind == Restore:
			t.rollbacks = append(t.rollbacks, rollback{backup, e.T, e.WrongClock})
			fallthrough
		case e.Kind == Fault, e.Kind == Frozen:
			if e.End == 0 {
				open = append(open, len(t.outages))
			}
			t.outages = append(t.outages, outage{
				from: e.T, to: max(e.T, e.End), nodes: strings.Fields(strings.ReplaceAll(e.Node, ",", " ")),
				crash: strings.HasPrefix(e.Err, "crash"), wrongClock: e.WrongClock,
			})
		}
	}
	return t
}

// slack is transit on a machine that may stand still.
func (t *timeline) slack() int64 { return transit + t.standstill }

func (o *outage) affects(from, to int64) bool { return o.from <= to && o.to+recovery >= from }

// firstFault returns the start of the first fault that affects a period, or forever.
func (t *timeline) firstFault(from, to int64) int64 {
	for i := range t.outages {
		if o := &t.outages[i]; o.affects(from, to) {
			return o.from
		}
	}
	return forever
}

// disturbed reports whether a fault of any node affects a period.
func (t *timeline) disturbed(from, to int64) bool { return t.firstFault(from, to) != forever }

// impaired reports whether a node may have been unable to commit during a period. That takes a fault of the
// node itself, or faults of two other nodes, which can cost a quorum.
func (t *timeline) impaired(node string, from, to int64) bool {
	other := ""
	for i := range t.outages {
		o := &t.outages[i]
		if !o.affects(from, to) {
			continue
		}
		if node == "" || len(o.nodes) != 1 || o.nodes[0] == node || other != "" && other != o.nodes[0] {
			return true
		}
		other = o.nodes[0]
	}
	return false
}

// crashed reports whether the process of a node died during a period.
func (t *timeline) crashed(node string, from, to int64) bool {
	return slices.ContainsFunc(t.outages, func(o outage) bool {
		return o.crash && o.from > from && o.from < to && slices.Contains(o.nodes, node)
	})
}

// deadline returns when a timer that starts at from has certainly fired and its work is done. The clock of a
// group stops without a quorum, so only a period without faults counts.
func (t *timeline) deadline(from, wait int64) int64 {
	if from == forever {
		return forever
	}
	wait += settling + t.standstill
	for i := range t.outages {
		if o := &t.outages[i]; o.affects(from, from+wait) {
			from = o.to + recovery
		}
	}
	return from + wait
}

// notBefore returns the time before which a timer that starts at from must not fire. Time without a quorum does
// not count (U3), once the leader has had time to notice.
func (t *timeline) notBefore(from, wait int64) int64 {
	due := from + min(wait, forever-max(from, 0))
	for _, e := range t.noQuorum {
		if stop := max(from, e.T+t.slack()); stop < min(due, e.End) {
			due += e.End - stop
		}
	}
	return due
}

// undone reports whether a restore may have undone something that took effect between two times.
func (t *timeline) undone(from, to int64) bool {
	return slices.ContainsFunc(t.rollbacks, func(b rollback) bool { return from < b.at && to > b.backup })
}

// era counts the restores before a time.
func (t *timeline) era(at int64) (n int) {
	for n < len(t.rollbacks) && t.rollbacks[n].at < at {
		n++
	}
	return n
}
