package snclient

import (
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// MaxDuration is the longest keep alive and the longest sleep.
const MaxDuration = 65535 * time.Second

const (
	defaultRetry      = time.Second
	defaultRetries    = 4
	defaultReadBuffer = 8 << 10
)

// Options configure a Client.
type Options struct {
	ClientID string
	// CleanSession applies to every Connect, also to one that ends a sleep.
	CleanSession bool
	// KeepAlive is rounded up to seconds. With 0 the client does not ping.
	KeepAlive time.Duration
	// Will is sent with every Connect.
	Will *Will

	// Retry is how long a request waits for its answer before it is sent again. The default is one second.
	Retry time.Duration
	// Retries is how often a request is sent again. The default is 4, and a negative value means never.
	Retries int
	// ReadBuffer is the size of the largest datagram that the client can receive. The default is 8 KiB.
	ReadBuffer int

	// Predefined has the names of predefined topics. The client uses their IDs when it publishes, and reports
	// their names when it receives.
	Predefined map[uint16]string
	// NodeID makes the client encapsulate its packets, as a forwarder does for this wireless node.
	NodeID []byte

	// The callbacks must not call the Client. Accept and OnMessage run on the goroutine that reads.

	// Accept may return false to ignore a message, which the gateway then sends again unless it has QoS 0.
	Accept func(Message) bool
	// OnMessage gets every accepted message before the client acknowledges it. A message with QoS 1 can arrive
	// more than once.
	OnMessage func(Message)
	// Trace sees every packet that is sent or received, on any goroutine. It must not keep or change p.
	Trace func(sent bool, p mqttsn.Packet)
}

// Will is the message that the broker publishes if it loses the client.
type Will struct {
	Topic   string
	Payload []byte
	QoS     mqttsn.QoS
	Retain  bool
}

// Message is a message to publish, or one that was received.
type Message struct {
	// Topic is empty in a received message whose predefined ID is not in Options.Predefined.
	Topic string
	// PredefinedID, if not 0, names the topic.
	PredefinedID uint16
	// TopicID, if not 0, is a registered ID. Publish uses it as it is, and does not register Topic.
	TopicID uint16
	Payload []byte
	QoS     mqttsn.QoS
	Retain  bool

	// Dup and MsgID are set in received messages, and ignored by Publish.
	Dup   bool
	MsgID uint16
}

func (o *Options) setDefaults() {
	if o.Retry <= 0 {
		o.Retry = defaultRetry
	}
	if o.Retries == 0 {
		o.Retries = defaultRetries
	}
	if o.ReadBuffer <= 0 {
		o.ReadBuffer = defaultReadBuffer
	}
}

// seconds converts d to a Duration field.
func seconds(d time.Duration) (uint16, error) {
	if d < 0 || d > MaxDuration {
		return 0, fmt.Errorf("%w: a duration of %v; the limit is %v", ErrInvalid, d, MaxDuration)
	}
	return uint16((d + time.Second - 1) / time.Second), nil
}
