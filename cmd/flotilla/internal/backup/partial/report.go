package partial

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// Kind is a kind of item in a backup.
type Kind string

// The kinds of items, by their names in JSON.
const (
	Users            Kind = "users"
	Rules            Kind = "acl_rules"
	Bans             Kind = "bans"
	PredefinedTopics Kind = "predefined_topics"
	APIKeys          Kind = "api_keys"
	Streams          Kind = "streams"
	StreamMessages   Kind = "stream_messages"
	Queues           Kind = "queues"
	QueueMessages    Kind = "queue_messages"
	DeadLetters      Kind = "dead_letters"
	Sessions         Kind = "sessions"
	Subscriptions    Kind = "subscriptions"
	SessionMessages  Kind = "session_messages"
	Wills            Kind = "wills"
	SNStates         Kind = "mqtt_sn_states"
	Retained         Kind = "retained_messages"
	Delayed          Kind = "delayed_messages"
	InFlight         Kind = "messages_in_flight"
)

// Kinds returns all kinds in the order in which they are listed.
func Kinds() []Kind {
	return []Kind{
		Users, Rules, Bans, PredefinedTopics, APIKeys, Streams, StreamMessages, Queues, QueueMessages, DeadLetters,
		Sessions, Subscriptions, SessionMessages, Wills, SNStates, Retained, Delayed, InFlight,
	}
}

// Outcome is what has become of an item, or would in a dry run.
type Outcome string

// The outcomes, by their names in JSON.
const (
	Restored Outcome = "restored"
	// Repeated means that an earlier run has handled the item.
	Repeated Outcome = "done_before"
	// Kept means that the cluster has its own.
	Kept    Outcome = "superseded"
	Expired Outcome = "expired"
	// Skipped means that a rule leaves the item out, and Refused that a limit or the state of the cluster does.
	Skipped Outcome = "skipped"
	Refused Outcome = "refused"
)

// Outcomes returns all outcomes in the order in which they are listed.
func Outcomes() []Outcome { return []Outcome{Restored, Repeated, Kept, Expired, Skipped, Refused} }

func outcomeOf(r *view.ImportResult) Outcome {
	switch r.Outcome {
	case view.ImportCreated:
		return Restored
	case view.ImportRepeated:
		return Repeated
	case view.ImportKept:
		return Kept
	}
	return Refused
}

// exists reports whether the cluster has an item from the backup after this outcome.
func (o Outcome) exists() bool { return o == Restored || o == Repeated }

// Report accounts for everything in a part.
type Report struct {
	DryRun bool `json:"dry_run"`
	// Tenant is the tenant in the cluster, and NewTenant says that the restore creates it.
	Tenant    string `json:"tenant"`
	NewTenant bool   `json:"new_tenant"`
	// Counts has all outcomes for each kind that the part has.
	Counts map[Kind]map[Outcome]int `json:"counts"`
	// Warnings name the ways in which restored items differ from the backup.
	Warnings []string `json:"warnings,omitempty"`
	// Stranded names the consumer groups that cannot read a restored stream, and the restored queues without their members.
	Stranded []string `json:"stranded,omitempty"`
	// Quotas compares the part with what was free before.
	Quotas []view.ImportQuota `json:"quotas,omitempty"`
}

func (r *Report) add(kind Kind, o Outcome, n int) {
	if n == 0 {
		return
	}
	if r.Counts[kind] == nil {
		r.Counts[kind] = map[Outcome]int{}
		for _, each := range Outcomes() {
			r.Counts[kind][each] = 0
		}
	}
	r.Counts[kind][o] += n
}

// Total returns the number of items that have one of the outcomes, or of all items without one.
func (r *Report) Total(outcomes ...Outcome) (total int) {
	for _, counts := range r.Counts {
		for o, n := range counts {
			if len(outcomes) == 0 || slices.Contains(outcomes, o) {
				total += n
			}
		}
	}
	return total
}

// warn adds a warning once. Its text must not name an item, which bounds the list.
func (r *Report) warn(text string) {
	if !slices.Contains(r.Warnings, text) {
		r.Warnings = append(r.Warnings, text)
	}
}

func (r *Report) addQuotas(quotas []view.ImportQuota) {
	for _, q := range quotas {
		if i := slices.IndexFunc(r.Quotas, func(o view.ImportQuota) bool { return o.Name == q.Name }); i >= 0 {
			r.Quotas[i].Needed += q.Needed
		} else {
			r.Quotas = append(r.Quotas, q)
		}
	}
}
