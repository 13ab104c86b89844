package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

const (
	// activitySamples is how many of the newest samples a shard keeps.
	activitySamples = 128
	// meanSampleGap is the mean number of changes between two samples.
	meanSampleGap = 64
	// shareWeight is what a change of a shared subscription counts for. Each one also costs a cross-shard
	// command, which has no record of its own.
	shareWeight = 2
)

// RecordKind is the kind of record that an ActivitySample names.
type RecordKind byte

// The kinds of records that belong to a slot.
const (
	SessionRecord RecordKind = iota
	ShareRecord
	RetainedRecord
)

// ActivitySample names a record that a command has changed.
type ActivitySample struct {
	Kind RecordKind
	// Key is a client ID, the filter of a shared subscription or a retained topic, with its tenant.
	Key command.SessionKey
}

// activity samples the changes of records, to find the slot that causes most of a shard's load. It is local
// to a replica, and nothing that Apply decides depends on it. Shard.mu guards it.
type activity struct {
	gap     int    // changes until the next sample
	taken   uint64 // samples since the process started
	samples [activitySamples]ActivitySample
}

func (a *activity) queue(q *queue) {
	kind, weight := SessionRecord, 1
	if !q.traits.ofClient {
		kind, weight = ShareRecord, shareWeight
	}
	if a.gap -= weight; a.gap < 0 {
		a.take(kind, q.key)
	}
}

func (a *activity) retained(r *retained) {
	if a.gap--; a.gap < 0 {
		a.take(RetainedRecord, command.SessionKey{Tenant: r.tenant.name, ClientID: r.topic})
	}
}

// take records a sample. The gaps vary, because a fixed gap would hit the same subscriber of every publish
// whose fan-out divides it.
func (a *activity) take(kind RecordKind, key command.SessionKey) {
	a.samples[a.taken%activitySamples] = ActivitySample{Kind: kind, Key: key}
	a.taken++
	a.gap = int(fold(0, a.taken) >> 32 % (2 * meanSampleGap))
}

// Activity returns the newest samples of changed records that were taken after the cursor, and the next
// cursor. The difference between the two cursors is the number of all samples in between. The first cursor
// is 0.
func (s *Shard) Activity(cursor uint64) (samples []ActivitySample, next uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	a := s.opts.activity
	for i := max(cursor, a.taken-min(a.taken, activitySamples)); i < a.taken; i++ {
		samples = append(samples, a.samples[i%activitySamples])
	}
	return samples, a.taken
}
