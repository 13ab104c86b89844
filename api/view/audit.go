package view

import (
	"net/url"
	"strings"
	"time"
)

// The classes of audit entries. Each has its own retention, so entries of one class never displace another's.
const (
	AuditChange   = "change"   // an administrative change that was made, or may have been
	AuditRead     = "read"     // a read of payloads or secrets
	AuditPublish  = "publish"  // a publish over HTTP
	AuditRejected = "rejected" // a request that was denied or refused
)

// AuditUnknown is the result of a request that is still running, or whose node failed before it recorded the
// outcome.
const AuditUnknown = "unknown"

// AuditClassOf returns the class of an entry. If it has none yet, the other fields determine it.
func AuditClassOf(e *AuditEntry) string {
	switch {
	case e.Class != "":
		return e.Class
	case e.Status >= 400 && e.Status < 500:
		return AuditRejected
	case e.Action == "publish":
		return AuditPublish
	case e.Method == "GET" || e.Method == "HEAD":
		return AuditRead
	}
	return AuditChange
}

// AuditFilter selects audit entries. An empty field matches every entry.
type AuditFilter struct {
	Since, Until                       time.Time // Until is exclusive
	Node, Actor, Action, Class, Result string
	// Search is a part of the target or of the subject.
	Search string
}

// Matches reports whether the filter selects e.
func (f *AuditFilter) Matches(e *AuditEntry) bool {
	is := func(want, have string) bool { return want == "" || want == have }
	return !e.At.Before(f.Since) && (f.Until.IsZero() || e.At.Before(f.Until)) &&
		is(f.Node, e.Node) && is(f.Actor, e.Actor) && is(f.Action, e.Action) && is(f.Class, e.Class) &&
		is(f.Result, e.Result) && e.mentions(f.Search)
}

// mentions also searches the decoded target, because a client ID or a topic is escaped there.
func (e *AuditEntry) mentions(text string) bool {
	if strings.Contains(e.Target, text) || strings.Contains(e.Subject, text) {
		return true
	}
	decoded, err := url.PathUnescape(e.Target)
	return err == nil && strings.Contains(decoded, text)
}

// LocalAuditEntry describes an action that did not come through the API. err is its outcome.
func LocalAuditEntry(node, class, action, subject string, err error) AuditEntry {
	e := AuditEntry{
		At: time.Now().UTC(), Node: node, Actor: "local", Role: "admin", Class: class, Action: action, Subject: subject, Result: "ok",
	}
	if err != nil {
		e.Result = "failed"
	}
	return e
}

// AuditExpiry says that audit entries were deleted to stay within the retention limit.
type AuditExpiry struct {
	Class   string    `json:"class"`
	Callers string    `json:"callers" doc:"admin, operator (which includes lower roles) or tenant."`
	Until   time.Time `json:"until" doc:"Time of the newest deleted entry."`
}
