package checker

// Kind says what an event is.
type Kind string

// Kinds of events. What has an invoke and a return time carries both; End 0 means that it never returned.
const (
	Connect     Kind = "connect"     // CONNECT sent, CONNACK received
	Closed      Kind = "closed"      // the connection ended; Err says how, empty: by DISCONNECT of the client
	Subscribe   Kind = "subscribe"   // one filter: SUBSCRIBE sent, SUBACK received
	Unsubscribe Kind = "unsubscribe" // one filter
	Publish     Kind = "publish"     // PUBLISH first sent, PUBACK or PUBREC received (QoS 0: handed to the socket)
	Resent      Kind = "resent"      // the same PUBLISH sent again; Err says that the client must not have done so
	Deliver     Kind = "deliver"     // PUBLISH received
	Acked       Kind = "acked"       // PUBACK or PUBCOMP sent for a delivery
	Drained     Kind = "drained"     // the client was connected and reading until nothing came any more
	Fault       Kind = "fault"       // something was done to a node; Err says what
	Frozen      Kind = "frozen"      // the process of the clients did not run from T to End
	// RetainedRead is one read of a retained message: SUBSCRIBE sent, and what came with RETAIN. Seq 0:
	// nothing came.
	RetainedRead Kind = "read"
	// Revoke is a command that takes from User all rights to the topics of a filter. CheckRights reads it.
	Revoke Kind = "revoke"
	// Deny says that the ACL lets no client receive the topics of a filter during the whole run. With the Exception
	// "E13", it lets no client publish to them instead.
	Deny Kind = "deny"
	// NoQuorum says that no group can have had a quorum from T to End. The faults that caused it are recorded too.
	NoQuorum Kind = "noquorum"
	// RetainedFull says that a limit of retained messages was reached from T to End.
	RetainedFull Kind = "retainedfull"
	// Backup is a backup that was taken between T and End.
	Backup Kind = "backup"
	// Restore replaces the cluster by the latest Backup. The old cluster has stopped by T, and the new one
	// serves no client before T.
	Restore Kind = "restore"
	// Dropped reports that the cluster counted Count dropped messages under Exception during the run.
	Dropped Kind = "dropped"
)

// Never is the Expiry of a session that does not expire.
const Never uint32 = 0xFFFFFFFF

// Event is one line of a history. Times are nanoseconds since the start of the run on one monotonic clock.
type Event struct {
	Kind   Kind   `json:"k"`
	T      int64  `json:"t"`
	End    int64  `json:"e,omitempty"`
	Client string `json:"c,omitempty"` // session that does or sees it
	Conn   int32  `json:"n,omitempty"` // counts the connections of a client from 1
	Node   string `json:"node,omitempty"`
	User   string `json:"user,omitempty"` // of a connect or a revocation

	Topic     string `json:"topic,omitempty"` // or filter
	Publisher string `json:"pub,omitempty"`   // of a delivery, an ack
	Seq       uint64 `json:"s,omitempty"`     // of a message: counts per publisher and topic
	PacketID  uint16 `json:"id,omitempty"`

	QoS    byte `json:"q,omitempty"`    // of a publish or delivery; requested by a subscribe
	Code   byte `json:"code,omitempty"` // of the answer; for a subscribe the granted QoS or the refusal
	Dup    bool `json:"dup,omitempty"`
	Retain bool `json:"r,omitempty"`

	Clean   bool   `json:"clean,omitempty"`
	Present bool   `json:"present,omitempty"`
	NoLocal bool   `json:"nl,omitempty"`
	Expiry  uint32 `json:"exp,omitempty"` // seconds; 0: the session ends with the connection

	// WillTopic, WillSeq, WillQoS and WillDelay (seconds) are the will of a connect; WillTopic "": it has
	// none.
	WillTopic string `json:"wt,omitempty"`
	WillSeq   uint64 `json:"ws,omitempty"`
	WillQoS   byte   `json:"wq,omitempty"`
	WillDelay uint32 `json:"wd,omitempty"`
	// Bye: before this end the client sent DISCONNECT 0x00.
	Bye bool `json:"bye,omitempty"`
	// ByeAt is when the client sent that DISCONNECT. It is set only if the client then waited until the
	// broker closed the connection. Every Acked event before ByeAt was written before the DISCONNECT.
	ByeAt int64 `json:"byeat,omitempty"`

	// WillRetain, ReceiveMax and MaxPacket belong to a connect. A limit of 0 means that there is none.
	WillRetain bool   `json:"wr,omitempty"`
	ReceiveMax uint16 `json:"rmax,omitempty"`
	MaxPacket  uint32 `json:"pmax,omitempty"`
	// Size is the length of the payload of a publish.
	Size uint32 `json:"size,omitempty"`
	// Lifetime is the Message Expiry Interval of a publish or a delivery in seconds, or 0.
	Lifetime uint32 `json:"life,omitempty"`
	// Keep is the flotilla-keep of a subscribe, in seconds.
	Keep uint32 `json:"keep,omitempty"`

	// Healed marks a fault event that ends all earlier faults that have no End. The Node of a fault lists
	// the affected nodes, separated by commas, and is empty if any node may be affected. Its Err begins with
	// "crash" if their processes died at T.
	Healed bool `json:"healed,omitempty"`
	// Exception (a row of docs/reliability.md, such as "E8") and Count belong to a Dropped event. The Count
	// of a Resent event says for how many further resends it stands.
	Exception string `json:"exception,omitempty"`
	Count     uint32 `json:"count,omitempty"`

	// WrongClock marks a restore or a fault before or during which the wall clock of a node was wrong.
	WrongClock bool `json:"wrongclock,omitempty"`
	// Stream is set exactly for the kinds of stream_event.go.
	Stream *StreamFields `json:"stream,omitempty"`
	// Change is set exactly for the kinds of change.go.
	Change *ChangeFields `json:"change,omitempty"`
	// Command is set exactly for the kinds of command.go.
	Command *CommandFields `json:"command,omitempty"`

	// Props is a digest of the properties. An MQTT 5 packet without properties has a digest too, so Props is
	// empty only if the client cannot see or does not record them.
	Props string `json:"props,omitempty"`
	// Err is why an operation failed, why a payload could not be traced, how a connection ended, what a fault
	// is.
	Err string `json:"err,omitempty"`
}

// refused is the first reason code that refuses.
const refused = 0x80

// acked tells whether a publish was promised.
func (e *Event) acked() bool { return e.End != 0 && e.Err == "" && e.Code < refused }
