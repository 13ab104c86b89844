package view

// Query selects a page of a list. Empty fields select everything.
type Query struct {
	// Client selects the subscriptions of one client id.
	Client string
	// Name selects the shares of one name.
	Name string
	// Filter selects the subscriptions and shares with this very filter, or the retained messages whose
	// topics match it.
	Filter string
	// Match selects the subscriptions that match this topic.
	Match string
	// After continues behind the page whose Next it was. Empty: from the start.
	After string
	// Limit is the most items wanted, at least 1.
	Limit int
	// Stale allows an answer from this node's own state, without a majority.
	Stale bool
	// Audit selects entries of the audit log.
	Audit AuditFilter
}

// Page is a part of a list.
type Page[T any] struct {
	Items []T
	// Next continues the list as Query.After, empty at its end. The API shows it to users only as an opaque
	// cursor.
	Next string
	// Count is about how many items there are, or negative if unknown.
	Count int64
	// Missing names the nodes whose items are not included.
	Missing []Unanswered
	// Expired names the audit entries that the retention limits have deleted.
	Expired []AuditExpiry
}
