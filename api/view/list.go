package view

// Meta describes a page of a list.
type Meta struct {
	Limit      int    `json:"limit" doc:"Maximum number of items on this page."`
	NextCursor string `json:"next_cursor,omitempty" doc:"Pass it as cursor= for the next page; absent on the last one."`
	CountHint  *int64 `json:"count_hint,omitempty" doc:"Approximate total number of items, if it is cheap to compute."`
}

// List is a page of a list.
type List[T any] struct {
	Items []T  `json:"items" nullable:"false"`
	Meta  Meta `json:"meta"`

	Missing []Unanswered  `json:"missing,omitempty" doc:"Nodes that did not answer. Only the audit log and a sorted or filtered list of clients have it."`
	Expired []AuditExpiry `json:"expired,omitempty" doc:"Entries that the retention limits have deleted. Only the audit log has it."`
}
