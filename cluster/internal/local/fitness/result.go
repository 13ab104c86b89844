package fitness

import (
	"maps"
	"slices"
)

// Result is a node's current knowledge of the cluster's fitness. The zero value knows of no fault.
type Result struct {
	self    string
	leaders *leaderPlan // nil unless the remedies are off and a group needs it
	// Own is the verdict about this node.
	Own Verdict
	// Symptoms are the confirmed faults of all nodes and links, with or without a remedy.
	Symptoms []Symptom
	// Reports has the recent reports by node.
	Reports map[string]*Report
}

// Of returns the verdict that a node acts on. It is Fit for a node without a recent report, which the node lease
// covers.
func (r *Result) Of(node string) Verdict {
	if node == r.self {
		return r.Own
	}
	if report := r.Reports[node]; report != nil {
		return report.Verdict
	}
	return Verdict{}
}

// Fit reports whether a node may lead groups and receive replicas.
func (r *Result) Fit(node string) bool { return r.Of(node).Level == Fit }

// OwnSymptoms returns the faults of this node and its links, except a lack of space, which has its own alarms.
func (r *Result) OwnSymptoms() []Symptom {
	return slices.DeleteFunc(slices.Clone(r.Symptoms), func(s Symptom) bool {
		return s.Cause.isSpace() || s.Node != r.self && s.Peer != r.self
	})
}

// LinkDownTo reports whether the link between this node and another one is down right now. A symptom alone does
// not show that, because it outlasts its fault.
func (r *Result) LinkDownTo(node string) bool { return r.LinkDownBetween(r.self, node) }

// LinkDownBetween is LinkDownTo for any two nodes.
func (r *Result) LinkDownBetween(a, b string) bool {
	one, other := r.Reports[a], r.Reports[b]
	return one != nil && other != nil && linkDown(one, other) && slices.ContainsFunc(r.Symptoms, func(s Symptom) bool {
		return s.Cause == LinkDown && s.Node == min(a, b) && s.Peer == max(a, b)
	})
}

// Partitioned reports whether a node has a link that is down while both of its ends stay in service, because the
// remedies are turned off or the cluster cannot afford one.
func (r *Result) Partitioned(node string) bool {
	return slices.ContainsFunc(r.Symptoms, func(s Symptom) bool {
		return s.Cause == LinkDown && (s.Node == node || s.Peer == node) && r.Fit(s.Node) && r.Fit(s.Peer)
	})
}

// Successor reports whether this node can transfer a leadership to another one.
func (r *Result) Successor(node string) bool {
	other := r.Reports[node]
	return other != nil && other.Available && r.Fit(node) && !linkDown(r.Reports[r.self], other)
}

// Fallback reports whether a node that is no Successor would still lead better than this one, because it is only
// short of space or drained. It may also reach a fit voter that this one cannot.
func (r *Result) Fallback(node string, voters []string) bool {
	other := r.Reports[node]
	if other == nil || r.Successor(node) || linkDown(r.Reports[r.self], other) {
		return false
	}
	if v := other.Verdict; v.Level >= NotReady { // it only passes the leadership on, around the broken link
		reaches := func(id string) bool {
			next := r.Reports[id]
			return next != nil && next.Available && r.Fit(id) && !linkDown(other, next)
		}
		if v.Cause == LinkDown {
			return r.Own.Cause == LinkDown && slices.ContainsFunc(voters, reaches) && !slices.ContainsFunc(voters, r.Successor)
		}
		return r.Own.Level == OutOfService && r.Own.Cause == LinkDown && v.Cause != DiskStalled
	}
	return r.Own.Level == OutOfService || r.Own.Level == NotReady && other.Available
}

// NotReady returns why this node should get no new clients, or "". A stalled disk counts even without a remedy.
func (r *Result) NotReady() string {
	if r.Own.Level >= NotReady {
		return r.Own.Detail
	}
	if r.Stalled(r.self) {
		return "its disk is stalled"
	}
	return ""
}

// Reasons returns a sentence for each verdict, and for each symptom that no verdict mentions. It leaves a lack of
// space without a verdict to the alarms.
func (r *Result) Reasons() (out []string) {
	for _, id := range slices.Sorted(maps.Keys(r.Reports)) {
		if v := r.Of(id); v.Level != Fit {
			out = append(out, v.Sentence(id))
		}
	}
	for _, s := range r.Symptoms {
		if !s.Cause.isSpace() && r.Of(s.Node).Cause != s.Cause && r.Of(s.Peer).Cause != s.Cause {
			out = append(out, s.Detail)
		}
	}
	return out
}

// Sentence describes the verdict about a node, which must not be Fit.
func (v Verdict) Sentence(node string) string {
	what := [...]string{"is fit", "leads no groups and gets no replicas", "is not ready", "is out of service"}[v.Level]
	return "node " + node + " " + what + ": " + v.Detail
}
