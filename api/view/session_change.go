package view

// NewSubscription is a subscription that is made on behalf of a client.
type NewSubscription struct {
	Filter            string        `json:"filter" minLength:"1" maxLength:"65535" doc:"Topic filter. $share/NAME/FILTER joins a shared subscription."`
	QoS               byte          `json:"qos,omitempty" minimum:"0" maximum:"2" doc:"Maximum QoS. Messages are queued for an offline client only with 1 or 2."`
	NoLocal           bool          `json:"no_local,omitempty" doc:"Do not send the client its own messages."`
	RetainAsPublished bool          `json:"retain_as_published,omitempty" doc:"Keep the retain flag of live messages."`
	RetainHandling    byte          `json:"retain_handling,omitempty" minimum:"0" maximum:"2" doc:"Send retained messages: 0 always, 1 only if the subscription is new, 2 never."`
	SubscriptionID    uint32        `json:"subscription_id,omitempty" maximum:"268435455" doc:"Subscription Identifier that an MQTT 5 client receives with each message."`
	Share             *ShareOptions `json:"share,omitempty" doc:"Options of a shared subscription."`
	// AtMostOnce makes the Go client request QoS 0 if QoS is not set. Go cannot tell a QoS of 0 from an omitted field.
	AtMostOnce bool `json:"-"`
}

// SubscriptionRequest is the body of POST /sessions/{id}/subscriptions. Here an omitted QoS means 1, whereas in an
// import and between nodes it means 0.
type SubscriptionRequest struct {
	NewSubscription
	QoS *byte `json:"qos,omitempty" minimum:"0" maximum:"2" default:"1" doc:"Maximum QoS, 1 if omitted. With 0, no messages are queued for an offline client."`
}

// Subscription returns the requested subscription.
func (r SubscriptionRequest) Subscription() NewSubscription {
	sub := r.NewSubscription
	if sub.QoS = 1; r.QoS != nil {
		sub.QoS = *r.QoS
	}
	return sub
}

// ShareOptions are the options that an MQTT 5 client sets with the user properties of its SUBSCRIBE.
type ShareOptions struct {
	Strategy     string  `json:"strategy,omitempty" enum:"round_robin,sticky,hash_topic" doc:"How members are chosen for QoS 1 and 2."`
	KeepS        *uint32 `json:"keep_s,omitempty" doc:"Seconds that the queue is kept after its last member leaves."`
	Partitions   int     `json:"partitions,omitempty" minimum:"0" doc:"Number of queues, if this request creates the shared subscription."`
	Identify     bool    `json:"identify,omitempty" doc:"Add the message ID and the publisher's client ID to each message."`
	IdentifyUser bool    `json:"identify_user,omitempty" doc:"Like identify, and also add the publisher's user name."`
}

// Subscribed describes a subscription that is in effect on every node.
type Subscribed struct {
	ClientID  string `json:"client_id"`
	Filter    string `json:"filter" doc:"Topic filter, as the session stores it."`
	QoS       byte   `json:"qos" doc:"Granted QoS. The setting mqtt.max_qos can lower it."`
	Existed   bool   `json:"existed" doc:"True if the request replaced a subscription with the same filter."`
	Connected bool   `json:"connected" doc:"False if the client was offline."`
}

// Unsubscribed describes a subscription that was removed.
type Unsubscribed struct {
	ClientID string `json:"client_id"`
	Filter   string `json:"filter"`
}

// Purged is the result of purging a session queue.
type Purged struct {
	ClientID  string `json:"client_id"`
	Purged    uint64 `json:"purged" doc:"Number of messages that were dropped."`
	Remaining uint64 `json:"remaining" doc:"Entries that stay: unfinished QoS 2 handshakes, messages of shared subscriptions, large payloads in flight, and messages that arrived during the request."`
	More      bool   `json:"more,omitempty" doc:"Time ran out before the end of the queue: repeat the request."`
}
