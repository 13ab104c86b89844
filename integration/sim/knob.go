package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
)

// knob is something that the operator changes back and forth: a setting, a quota, a rule, a user, a ban or an option.
type knob struct {
	key string
	// values begins with the one that an operated cluster has by default, and gets back at the end of a run.
	values []string
	// percent is the share of the suitable runs that have the knob.
	percent int
	// harsh knobs end sessions or refuse messages, which the workload of streams and the shared subscription cannot
	// tell from a loss. Others need that workload.
	harsh, needsStreams bool
	// hold is the least time for which the knob keeps another value than the first.
	hold time.Duration
	// A run has at most one knob of a group, because a probe could not tell their effects apart.
	group string

	// boot, if set, gives a new cluster the second value. booted says whether this run does that.
	boot   func(*cluster.Settings)
	booted bool
	// prepare, if set, creates what the knob needs. It may be repeated.
	prepare func(*operator) error
	// set, if set, replaces the change of a cluster setting.
	set func(o *operator, value string) error
	// probe, if set, acts as a client and returns the value by which the cluster has treated it, or "" if it cannot tell.
	probe func(*operator) string
	// load, if set, adds clients that reach the knob's limit.
	load func(*Workload)
}

func (k *knob) suits(streams bool) bool { return streams && !k.harsh || !streams && !k.needsStreams }

func (k *knob) conflicts(other *knob) bool { return k.group != "" && k.group == other.group }

// addKnob adds an operator who turns a knob, and a client that probes it.
func (l *Workload) addKnob(k *knob) {
	o, value := l.w.beginKnob(k)
	l.scripts = append(l.scripts, func() {
		for wait := calmStart; o.pause(l.stop, 0, wait); {
			others := slices.DeleteFunc(slices.Clone(k.values), func(v string) bool { return v == value })
			next := others[o.rng.IntN(len(others))]
			// Most requests follow a look at the cluster's health. One with an unknown outcome excuses much.
			if wait = time.Second; o.rng.IntN(8) > 0 && o.call("", leaderAnswers) != nil || o.turn(k, next) != nil {
				continue
			}
			if value, wait = next, 6*time.Second; value == k.values[0] {
				wait *= 3 // the other values leave less to check
			} else {
				o.pause(l.stop, k.hold, k.hold)
			}
		}
		o.must("restore "+k.key, func() error { return o.turn(k, k.values[0]) })
	})
	if k.probe != nil {
		p := l.w.newOperator("probe-" + k.key)
		l.repeat(func(int) {
			if p.observe(k) != "" {
				p.awaitFault(l.stop, time.Second, 3*time.Second)
			}
			p.pause(l.stop, 100*time.Millisecond, 600*time.Millisecond)
		})
	}
	if k.load != nil {
		k.load(l)
	}
}

func leaderAnswers(ctx context.Context, n *cluster.Node) error { return n.Groups.Barrier(ctx) }

// beginKnob prepares a knob, and records the value that the run begins with.
func (w *World) beginKnob(k *knob) (o *operator, value string) {
	o, value = w.newOperator(k.key), k.values[0]
	if k.booted {
		value = k.values[1]
	}
	if k.prepare != nil {
		o.must("prepare "+k.key, func() error { return k.prepare(o) })
		o.must("spread "+k.key, w.changesInForce)
	}
	w.beginWith(k.key, value)
	return o, value
}

// beginWith records the value that a key has at the beginning of the run.
func (w *World) beginWith(key, value string) {
	w.rec.Add(checker.Event{Kind: checker.Changed, T: 1, End: 1, Change: &checker.ChangeFields{Key: key, Value: value, InForce: 1}})
}

// turn asks once for a value, and records that.
func (o *operator) turn(k *knob, value string) (err error) {
	e := checker.Event{Kind: checker.Changed, T: o.w.hist.now(), Client: o.name, Change: &checker.ChangeFields{Key: k.key, Value: value}}
	if k.set != nil {
		err = k.set(o, value)
	} else {
		err = o.call("PATCH /settings", func(ctx context.Context, n *cluster.Node) error {
			return errorOf(n.ChangeSettings(ctx, map[string]string{k.key: value}, false))
		})
	}
	switch {
	case errors.Is(err, errDead):
		return err
	case err != nil:
		e.Err = err.Error()
	default:
		e.End = o.w.hist.now()
		o.w.confirmed.Store(k.key, true)
		if o.w.until(faultTime, o.w.changesInForce) == nil {
			e.Change.InForce = o.w.hist.now()
		}
	}
	o.w.rec.Add(e)
	return err
}

// changesInForce returns nil if every running node knows all earlier changes. A confirmation says that only of the
// shards, because a node that is cut off keeps its old values until its lease expires.
func (w *World) changesInForce() error {
	time.Sleep(heartbeat / 2)
	ctx, cancel := context.WithTimeout(context.Background(), heartbeat)
	defer cancel()
	for _, n := range w.runningNodes() {
		if err := errors.Join(n.Groups.Barrier(ctx), n.Access.CatchUp(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// observe probes a knob, and records and returns what it has found.
func (o *operator) observe(k *knob) string {
	begin := o.w.hist.now()
	value := k.probe(o)
	if value != "" {
		o.observed(k.key, value, begin)
	}
	return value
}
