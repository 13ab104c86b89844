package mosquittodb

import (
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// Summary accounts for everything in a file.
type Summary struct {
	DryRun        bool   `json:"dry_run"`
	Sessions      Counts `json:"sessions"`
	Subscriptions Counts `json:"subscriptions"`
	Queued        Counts `json:"queued_messages"`
	Retained      Counts `json:"retained_messages"`
	Unreferenced  int    `json:"unreferenced_messages"`
	WithoutUser   int    `json:"sessions_without_user"`
	// DeniedSubscriptions and DeniedMessages are imported, but the ACL takes them away when their clients connect.
	DeniedSubscriptions int `json:"denied_subscriptions"`
	DeniedMessages      int `json:"denied_messages"`
	// Shortened counts the entries that expire earlier than in Mosquitto, by the name of the setting.
	Shortened map[string]int `json:"shortened"`
	// Quotas compares the whole file with what was free before.
	Quotas []view.ImportQuota `json:"quotas,omitempty"`
}

// Counts says what has become of the items of one kind.
type Counts struct {
	Imported int `json:"imported"`
	Repeated int `json:"done_before"`
	Kept     int `json:"superseded"`
	Expired  int `json:"expired"`
	Skipped  int `json:"skipped"`
	Refused  int `json:"refused"`
}

// Refused returns the number of items that cannot be imported.
func (s *Summary) Refused() int {
	return s.Sessions.Refused + s.Subscriptions.Refused + s.Queued.Refused + s.Retained.Refused
}

func (s *Summary) addQuotas(quotas []view.ImportQuota) {
	for _, q := range quotas {
		if i := slices.IndexFunc(s.Quotas, func(known view.ImportQuota) bool { return known.Name == q.Name }); i >= 0 {
			s.Quotas[i].Needed += q.Needed
		} else {
			s.Quotas = append(s.Quotas, q)
		}
	}
}

func (c *Counts) of(outcome string) *int {
	switch outcome {
	case view.ImportCreated:
		return &c.Imported
	case view.ImportKept:
		return &c.Kept
	case view.ImportRepeated:
		return &c.Repeated
	}
	return &c.Refused
}

// add counts the items of a session. Those that were neither imported nor refused share its outcome.
func (c *Counts) add(outcome string, sent, imported, refused int) {
	c.Imported += imported
	c.Refused += refused
	*c.of(outcome) += sent - imported - refused
}

func (p *pass) count(e *view.ImportEntry, r *view.ImportResult) {
	s := e.Session
	if r.ShortenedBy != "" && (s == nil || !s.Continues) {
		p.sum.Shortened[r.ShortenedBy]++
	}
	if s == nil {
		*p.sum.Retained.of(r.Outcome)++
		for _, problem := range r.Problems {
			p.opt.Note(Refused, fmt.Sprintf("retained message %.200q: %s", e.Retained.Topic, problem))
		}
		if r.Outcome == view.ImportKept {
			p.opt.Note(KeptMessage, fmt.Sprintf("the cluster already has one for %.200q", e.Retained.Topic))
		}
		return
	}
	for _, problem := range r.Problems {
		p.opt.Note(Refused, fmt.Sprintf("session %.200q: %s", s.ClientID, problem))
	}
	if r.DeniedSubscriptions+r.DeniedMessages > 0 {
		p.sum.DeniedSubscriptions += r.DeniedSubscriptions
		p.sum.DeniedMessages += r.DeniedMessages
		p.opt.Note(Denied, fmt.Sprintf("session %.200q of user %.200q would lose %d subscriptions and %d messages, such as %.200q",
			s.ClientID, s.Username, r.DeniedSubscriptions, r.DeniedMessages, r.FirstDenied))
	}
	p.sum.Subscriptions.add(r.Outcome, len(s.Subscriptions), r.Subscriptions, r.RefusedSubscriptions)
	p.sum.Queued.add(r.Outcome, len(s.Messages), r.Messages, r.RefusedMessages)
	if p.outcome = r.Outcome; s.Continues {
		return
	}
	switch *p.sum.Sessions.of(r.Outcome)++; {
	case r.Outcome == view.ImportKept:
		p.opt.Note(KeptSession, fmt.Sprintf("the cluster already has %.200q, which does not get its %d queued messages", s.ClientID, s.TotalMessages))
	case r.Outcome == view.ImportCreated && s.Username == "":
		p.sum.WithoutUser++
	}
}
