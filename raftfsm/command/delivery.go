package command

// DeliveryState is the progress of a delivery.
type DeliveryState byte

// The states of an inbox entry.
const (
	DeliveryQueued   DeliveryState = 1 // PUBLISH is to be sent
	DeliveryReceived DeliveryState = 2 // PUBREC is committed, PUBREL is to be sent; Msg is empty
)

// Delivery is one inbox entry, on its way from a shard to a connection.
type Delivery struct {
	// Seq counts the entries of a session from 1.
	Seq uint64
	Msg Message
	// QoS is the effective QoS. An entry with QoS 0 is complete as soon as it is sent.
	QoS byte
	// Retain is the flag to send (Retain As Published).
	Retain bool
	State  DeliveryState
	// Dup reports whether the entry may have been sent on an earlier connection.
	Dup bool
	// Withheld marks an expired entry that has lost Dup, because a connection may have passed over it instead of sending it.
	Withheld bool
	// Weak marks a relayed QoS 0 message that may give way to a later one of its publisher and topic.
	Weak bool
	// Shared means that a shared subscription can give the entry to another member if it is too large for this one.
	Shared bool
	// SubIDs are the identifiers of all matching subscriptions, sorted.
	SubIDs []uint32
	// ExpiresAt is a message time in unix ms, 0 for never.
	ExpiresAt int64
	// Share is the shared subscription that assigned the entry, as $share/name/filter, or "".
	Share string
}
