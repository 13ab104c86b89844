package view

// DeadLetters summarizes the dead letters of the declared queues of all tenants.
type DeadLetters struct {
	Total  uint64            `json:"total" doc:"Dead letters in all queues, including the queues that are not listed."`
	Queues []DeadLetterQueue `json:"queues" nullable:"false" doc:"Up to five queues, those with the most dead letters first."`
}

// DeadLetterQueue names a declared queue that has dead letters.
type DeadLetterQueue struct {
	Tenant      string `json:"tenant"`
	Name        string `json:"name"`
	Filter      string `json:"filter"`
	Shortened   bool   `json:"shortened,omitempty" doc:"The name or the filter is long or unprintable, and was shortened as in metrics."`
	DeadLetters uint64 `json:"dead_letters" doc:"A lower bound if a node leads more than 128 partitions with dead letters."`
}
