package view

// The values of StreamReader.Kind.
const (
	ReaderPersistent = "persistent"
	ReaderClean      = "clean"
	ReaderGroup      = "group"
	ReaderKafkaGroup = "kafka_group"
)

// StreamReader is a session's subscription to a stream, or a consumer group. Its four figures are nil if a
// partition did not respond.
type StreamReader struct {
	Kind      string `json:"kind" enum:"persistent,clean,group,kafka_group" doc:"A persistent session, a clean session, a consumer group or a Kafka consumer group."`
	Name      string `json:"name" doc:"The client ID, or the name of the group."`
	Filter    string `json:"filter" doc:"The filter that the client or the group's workers subscribe to. For a Kafka group, $stream/NAME."`
	Connected bool   `json:"connected" doc:"Whether the client, or a member of the group, is connected."`

	Lag           *uint64  `json:"lag" nullable:"true" doc:"Messages from the oldest unread one to the end of the stream, plus those in a group's queue. Null means unknown."`
	LagS          *float64 `json:"lag_s" nullable:"true" doc:"Age of the oldest unread message in seconds, or 0 if there is none."`
	Missed        *uint64  `json:"missed" nullable:"true" doc:"Unread messages that retention has removed. A session's count ends when it has been told of the gap."`
	RetentionUsed *float64 `json:"retention_used" nullable:"true" doc:"How much of max_age_s or max_bytes the unread messages take in the worst partition. At 1, retention overtakes the reader."`
	AtRisk        bool     `json:"at_risk" doc:"Whether retention_used is known to be 0.75 or more."`
}
