package view

// SessionSelector selects the sessions that meet all of its conditions. An empty field is no condition.
type SessionSelector struct {
	// Client is a pattern for the whole client ID. A * matches any text, and a backslash makes the next character
	// literal.
	Client string `json:"client,omitempty"`
	// User is the name of the user that owns the session.
	User string `json:"user,omitempty"`
	// OfflineS is the least time, in seconds, for which the client has been offline.
	OfflineS uint32 `json:"offline_s,omitempty"`
}

// RemovedSessions is the result of one step of deleting the sessions that match a SessionSelector.
type RemovedSessions struct {
	DryRun        bool   `json:"dry_run"`
	Count         uint64 `json:"count" doc:"Sessions that were deleted, or would be in a dry run."`
	Subscriptions uint64 `json:"subscriptions" doc:"Subscriptions of those sessions."`
	Messages      uint64 `json:"messages" doc:"Messages in their queues when they were selected."`
	KeptInUse     uint64 `json:"kept_in_use" doc:"Matching sessions that stay because their client is connected, is asleep (MQTT-SN) or has just reconnected."`
	KeptUnknown   uint64 `json:"kept_unknown" doc:"Sessions that stay only because their time offline is unknown."`
	Scanned       uint64 `json:"scanned" doc:"Sessions that were examined."`
	TotalHint     int64  `json:"total_hint" doc:"Approximate number of all sessions of the tenant at the start."`
	NextCursor    string `json:"next_cursor,omitempty" doc:"Pass it as cursor= for the next step; absent after the last one."`
}

// Add adds the counts of a later step.
func (r *RemovedSessions) Add(step RemovedSessions) {
	r.Count += step.Count
	r.Subscriptions += step.Subscriptions
	r.Messages += step.Messages
	r.KeptInUse += step.KeptInUse
	r.KeptUnknown += step.KeptUnknown
	r.Scanned += step.Scanned
	r.TotalHint = max(r.TotalHint, step.TotalHint)
}
