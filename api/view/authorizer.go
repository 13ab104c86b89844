package view

// ClearedAnswers is the response to clearing the cache of the HTTP authorizer.
type ClearedAnswers struct {
	Answers uint64   `json:"answers" doc:"Number of cached answers that were removed."`
	Nodes   []string `json:"nodes" nullable:"false" doc:"The running nodes that have an authorizer for the tenant."`
}
