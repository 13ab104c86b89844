package command

import "strings"

// QueueOp selects what a Queue command does.
type QueueOp uint32

// The operations of Queue. The first two go to the home, and the others to a partition.
const (
	// QueueDeclare returns Occupied if the queue is declared with other options, and NotEmpty if it exists with
	// another number of partitions.
	QueueDeclare QueueOp = 1
	QueueChange  QueueOp = 2
	// QueueRemove and QueueRemoveDead delete messages. They skip assigned ones, or return Occupied if Seq is one.
	QueueRemove     QueueOp = 3
	QueueRemoveDead QueueOp = 4
	// QueueRetry moves dead letters to the end of the queue. It returns Occupied if the queue is full.
	QueueRetry QueueOp = 5
	// QueuePause and QueueResume stop and restart the assignment of jobs, and QueueRetryNow ends their retry delays.
	// The three need feature level 25.
	QueuePause    QueueOp = 6
	QueueResume   QueueOp = 7
	QueueRetryNow QueueOp = 8
)

// QueueOptions are the options of a declared queue. 0 turns one off.
type QueueOptions struct {
	AckTimeoutS        uint32
	DeliveryLimit      uint32
	DeadLetterExpired  bool
	DeadLetterOverflow bool
	DedupWindowS       uint32

	// The fields below need feature level 20.

	Prefetch           uint32
	RetryDelayS        uint32
	DeadLetterRejected bool
	RefuseQoS0         bool

	// The fields below need feature level 25. OrderKey cannot change. From feature level 26, QueueChange can turn
	// ExplicitAck on, and returns Occupied if the queue has members.

	// ExplicitAck means that an Answer finishes a job, not its PUBACK.
	ExplicitAck bool
	// OrderKey, with ExplicitAck, is "" or what ParseOrderKey reads.
	OrderKey string
	// DeadLetterQueue names the queue that takes the dead letters. Its filter is DeadLetterFilter.
	DeadLetterQueue string
}

// NeedsQoS1 reports whether the queue refuses members with QoS 0.
func (o QueueOptions) NeedsQoS1() bool { return o.RefuseQoS0 || o.ExplicitAck }

// ForMember leaves out what only the queue's own shard needs.
func (o QueueOptions) ForMember() QueueOptions {
	o.OrderKey, o.DeadLetterQueue = "", ""
	return o
}

// Watched reports whether the queue needs to know how its members fail.
func (o QueueOptions) Watched() bool {
	return o.AckTimeoutS != 0 || o.DeliveryLimit != 0 || o.RetryDelayS != 0 || o.ExplicitAck
}

// FirstRetryS returns the retry delay that is in force, or 0 if the queue counts no attempts.
func (o QueueOptions) FirstRetryS() uint32 {
	if !o.Watched() {
		return 0
	}
	return max(1, o.RetryDelayS)
}

// Queue declares or changes a queue, or handles its messages for an operator.
// Results: OK, with Index and Gate; NoMatch (no such queue or message); NotEmpty (repeat the command to reach Until);
// Overtaken (see Previous); Invalid; and those of the operation. Result.Dropped counts the messages that it handled.
type Queue struct {
	Tenant string
	// Key is the whole filter, or the key of a partition.
	Key string
	Op  QueueOp
	// Options replace the queue's. QueueChange requires that these equal Previous, so that no change is lost.
	Options, Previous QueueOptions
	// Strategy 0 keeps the current one.
	Strategy   ShareStrategy
	Partitions uint16
	// Inbox is the number of the queue or of its dead letters, so that a late command spares a successor.
	Inbox uint64
	// Seq selects one message. If it is 0, the command selects all messages below Until.
	Seq, Until uint64
	// Group makes QueueDeclare declare a consumer group. It and Feed need feature level 20.
	Group *GroupStart
	Feed  *Feed
	// Source makes QueueDeclare the start of an import, which returns Occupied for a queue that the source has not
	// created. With Plain, it creates a shared subscription that is not declared, and outlives its members by KeepS.
	// The three need feature level 25.
	Source uint64
	Plain  bool
	KeepS  uint32
}

// Failure says why a member has not finished a message.
type Failure uint32

// The flags of a Failure.
const (
	FailedAlone  Failure = 1 // no other message was in flight
	FailedProven Failure = 2 // the connection had acknowledged a shared message
	FailedHung   Failure = 4 // the broker closed the connection, because the client did not respond
	// FailedDenied is used alone, with ShareSettle.Returned: the member stays connected, but may not read them.
	FailedDenied Failure = 8
	// FailedLeft is a DISCONNECT. With FailedProven, the worker may simply have finished.
	FailedLeft Failure = 16

	// The flags below go with ShareSettle.Returned, and need feature level 20. The first two use up an attempt.

	FailedLost     Failure = 32 // the connection ended
	FailedTimeout  Failure = 64
	FailedRejected Failure = 128 // the member answered with an error code
	FailedExpired  Failure = 256
	// FailedUnconfirmed means that this member cannot finish them, and that no other may get them.
	FailedUnconfirmed Failure = 512

	// The flags below are explicit answers, and need feature level 25. The first uses up an attempt.

	FailedRetry    Failure = 1024
	FailedReleased Failure = 2048
)

// Append adds the options. Records use the same encoding.
func (o *QueueOptions) Append(dst []byte) []byte {
	dst = putUint(dst, 1, uint64(o.AckTimeoutS))
	dst = putUint(dst, 2, uint64(o.DeliveryLimit))
	dst = putBool(dst, 3, o.DeadLetterExpired)
	dst = putBool(dst, 4, o.DeadLetterOverflow)
	dst = putUint(dst, 5, uint64(o.DedupWindowS))
	dst = putUint(dst, 6, uint64(o.Prefetch))
	dst = putUint(dst, 7, uint64(o.RetryDelayS))
	dst = putBool(dst, 8, o.DeadLetterRejected)
	dst = putBool(dst, 9, o.RefuseQoS0)
	dst = putBool(dst, 10, o.ExplicitAck)
	dst = putString(dst, 11, o.OrderKey)
	return putString(dst, 12, o.DeadLetterQueue)
}

// Decode reads what Append wrote.
func (o *QueueOptions) Decode(b []byte) error {
	*o = QueueOptions{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			o.AckTimeoutS = f.u32()
		case 2:
			o.DeliveryLimit = f.u32()
		case 3:
			o.DeadLetterExpired = f.bool()
		case 4:
			o.DeadLetterOverflow = f.bool()
		case 5:
			o.DedupWindowS = f.u32()
		case 6:
			o.Prefetch = f.u32()
		case 7:
			o.RetryDelayS = f.u32()
		case 8:
			o.DeadLetterRejected = f.bool()
		case 9:
			o.RefuseQoS0 = f.bool()
		case 10:
			o.ExplicitAck = f.bool()
		case 11:
			o.OrderKey = strings.Clone(f.string())
		case 12:
			o.DeadLetterQueue = strings.Clone(f.string())
		}
	}
	return f.err("queue options")
}

func (f *fields) queueOptions(o *QueueOptions) {
	if o.Decode(f.bytes()) != nil {
		f.bad = true
	}
}

// AppendQueue adds the command.
func AppendQueue(dst []byte, c *Queue) []byte {
	dst, mark := begin(dst, KindQueue)
	dst = putString(dst, 1, c.Tenant)
	dst = putString(dst, 2, c.Key)
	dst = putUint(dst, 3, uint64(c.Op))
	dst = putBytes(dst, 4, c.Options.Append(nil))
	dst = putBytes(dst, 5, c.Previous.Append(nil))
	dst = putUint(dst, 6, uint64(c.Strategy))
	dst = putUint(dst, 7, uint64(c.Partitions))
	dst = putUint(dst, 8, c.Inbox)
	dst = putUint(dst, 9, c.Seq)
	dst = putUint(dst, 10, c.Until)
	dst = putUint(putBool(putUint(dst, 11, c.Source), 12, c.Plain), 13, uint64(c.KeepS))
	return closeAt(putFeed(putGroupStart(dst, c.Group), c.Feed), mark)
}

// Decode reads the payload of a queue command. It aliases b.
func (c *Queue) Decode(b []byte) error {
	*c = Queue{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.Tenant = f.string()
		case 2:
			c.Key = f.string()
		case 3:
			c.Op = QueueOp(f.u32())
		case 4:
			f.queueOptions(&c.Options)
		case 5:
			f.queueOptions(&c.Previous)
		case 6:
			c.Strategy = ShareStrategy(f.u32())
		case 7:
			c.Partitions = uint16(f.max(1<<16 - 1))
		case 8:
			c.Inbox = f.uint()
		case 9:
			c.Seq = f.uint()
		case 10:
			c.Until = f.uint()
		case 11:
			c.Source = f.uint()
		case 12:
			c.Plain = f.bool()
		case 13:
			c.KeepS = f.u32()
		case 40:
			c.Group = f.groupStart()
		case 41:
			c.Feed = f.feed()
		}
	}
	return f.err("queue")
}

func keyOfQueue(_ *KeyReader, b []byte) (Key, bool) {
	var c Queue
	err := c.Decode(b)
	return Key{Tenant: c.Tenant, Name: c.Key, Message: c.Feed.firstMessage()}, err == nil
}
