package view

import "time"

// HistoryQuery asks for the last Span in steps. An empty Node asks for the sum over all nodes.
type HistoryQuery struct {
	Span, Step time.Duration
	Node       string
}

// History has the rates, latencies and resource use of up to one day.
type History struct {
	From    time.Time         `json:"from"`
	To      time.Time         `json:"to"`
	StepS   int               `json:"step_s"`
	Points  []HistoryPoint    `json:"points" nullable:"false" doc:"Oldest first. Steps without data are omitted."`
	Dropped map[string]uint64 `json:"dropped" doc:"Messages that were dropped before delivery, by reason."`
	Refused map[string]uint64 `json:"refused" doc:"Refused publishes, by reason."`
	Missing []string          `json:"missing_nodes" nullable:"false" doc:"Nodes that did not respond. The result still has the samples that other nodes collected from them."`
}

// HistoryPoint is one step of a History.
type HistoryPoint struct {
	At          time.Time `json:"at" doc:"Start of the step."`
	MessagesIn  float64   `json:"messages_in" doc:"Messages per second."`
	MessagesOut float64   `json:"messages_out" doc:"Messages per second."`
	BytesIn     float64   `json:"bytes_in" doc:"Bytes per second."`
	BytesOut    float64   `json:"bytes_out" doc:"Bytes per second."`
	Clients     uint64    `json:"clients" doc:"Connected clients at the end of the step."`
	Queued      uint64    `json:"queued" doc:"Messages in session queues at the end of the step."`
	Ack         *Latency  `json:"ack,omitempty" doc:"Time from a PUBLISH to its PUBACK or PUBREC."`
	Delivery    *Latency  `json:"delivery,omitempty" doc:"Time from arrival at the publisher's node to a subscriber's send buffer."`
	CPUCores    *float64  `json:"cpu_cores,omitempty" doc:"Average CPU use in cores. Absent if it is unknown."`
	MemoryBytes int64     `json:"memory_bytes,omitempty" doc:"Highest resident memory in the step. Absent if it is unknown."`
	OpenFiles   int64     `json:"open_files,omitempty" doc:"Highest number of open file descriptors in the step. Absent if it is unknown."`
}

// Latency has quantiles that are estimated from the buckets of a histogram.
type Latency struct {
	P50MS float64 `json:"p50_ms"`
	P99MS float64 `json:"p99_ms"`
}

// RecentEvents are the newest events that nodes remember.
type RecentEvents struct {
	Events  []Event  `json:"events" nullable:"false" doc:"Newest first, unless the order is oldest."`
	More    bool     `json:"more" doc:"Older events are available."`
	Missing []string `json:"missing_nodes" nullable:"false" doc:"Nodes that did not respond."`

	NextCursor string       `json:"next_cursor,omitempty" doc:"In a query for a time range, pass it as cursor= for the next page."`
	Gaps       []HistoryGap `json:"gaps,omitempty" doc:"In a query for a time range, the periods for which a node may lack events."`
}
