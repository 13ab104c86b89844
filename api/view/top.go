package view

// The states of a connected client.
const (
	ClientOK      = "ok"
	ClientSlow    = "slow"    // it does not keep up with its messages
	ClientUnknown = "unknown" // its node runs a version that does not measure clients
)

// ClientDisconnected is the state of a noisy client in Top whose connection has closed.
const ClientDisconnected = "disconnected"

// Connection returns c without its state and counters, which change while the connection lasts.
func (c ClientInfo) Connection() ClientInfo {
	return ClientInfo{
		ClientID: c.ClientID, Node: c.Node, Username: c.Username, Peer: c.Peer, Transport: c.Transport,
		MQTTVersion: c.MQTTVersion, CleanStart: c.CleanStart, KeepaliveS: c.KeepaliveS, ConnectedAt: c.ConnectedAt,
	}
}

// Selection sorts and filters a list by the JSON fields of its items.
type Selection struct {
	// Sort is FIELD, or -FIELD for descending order.
	Sort string `json:"sort,omitempty"`
	// Filters are conditions such as node=n2 or inflight>10, all of which must hold.
	Filters []string `json:"filters,omitempty"`
	// Text selects the items that contain it, as the search routes do.
	Text string `json:"text,omitempty"`
}

// Unanswered names a node whose data is missing from a response.
type Unanswered struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}

// What Top ranks clients and topics by.
const (
	TopByMessages = "messages"
	TopByBytes    = "bytes"
)

// Top lists the clients and topics of a tenant that cause the most load or delay.
type Top struct {
	NoisyClients  []ClientInfo `json:"noisy_clients" nullable:"false" doc:"Clients with the highest inbound rate, including that of their closed connections. A client whose connection has closed has the state disconnected."`
	BusyTopics    []BusyTopic  `json:"busy_topics" nullable:"false" doc:"Topics with the highest publish rate, estimated from a sample."`
	SlowConsumers []ClientInfo `json:"slow_consumers" nullable:"false" doc:"Clients whose oldest unacknowledged message has waited longest."`
	SlowAfterS    int64        `json:"slow_after_s" doc:"The setting mqtt.slow_after in seconds."`
	Missing       []Unanswered `json:"missing" nullable:"false" doc:"Nodes that did not answer. Their clients are not included."`
}

// BusyTopic is the estimated traffic that clients publish to a topic.
type BusyTopic struct {
	Topic        string  `json:"topic" doc:"A topic of more than 512 bytes is cut and ends with an ellipsis."`
	MessagesRate float64 `json:"messages_rate" doc:"Estimated publishes per second over the last 5 to 10 s."`
	BytesRate    float64 `json:"bytes_rate" doc:"Estimated bytes of PUBLISH packets per second."`
}
