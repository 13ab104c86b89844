package command

import "google.golang.org/protobuf/encoding/protowire"

// The operations of Queue for consumer groups. They need feature level 20.
const (
	// QueueRewind goes to the home, and moves the group to Queue.Group.
	QueueRewind QueueOp = 40
	// QueueFeed goes to a partition, and applies Queue.Feed. It returns Overtaken if the partition is not at
	// Feed.From, and BodyGone without the upload that a message names.
	QueueFeed QueueOp = 41
)

// FeedPosition is the place of a message in a partition of a stream.
type FeedPosition struct {
	Timeline uint32
	Offset   uint64
}

// GroupStart says where a consumer group starts to read, after its creation or a rewind.
type GroupStart struct {
	Stream   string
	StreamID uint64
	// Epoch orders the starts of a group and of its successors. The proposer sets it to the time, and the home
	// raises it above the previous one.
	Epoch uint64
	// Positions has one for each partition of the stream.
	Positions []FeedPosition
	// Truncated means that a time was requested, and that retention may have removed later messages.
	Truncated bool
	// Follows means that the group moves on to a successor of its stream. It keeps its jobs, and stays where it is if it
	// reads that stream already. It needs feature level 26.
	Follows bool
}

// Feed appends messages to a partition of a consumer group, and moves its position in one partition of the stream.
type Feed struct {
	Epoch uint64
	// Source is the partition of the stream.
	Source   uint32
	From, To FeedPosition
	// Missed counts the messages between From and To that retention has removed.
	Missed uint64
	// Now is the proposer's time in unix ms, from which the age of a message follows.
	Now int64
	// Messages are encoded. Only the first may name an upload.
	Messages [][]byte
}

func putPosition(dst []byte, num protowire.Number, p FeedPosition) []byte {
	dst, mark := openField(dst, num)
	return closeAt(putUint(putUint(dst, 1, uint64(p.Timeline)), 2, p.Offset), mark)
}

func (f *fields) position() (p FeedPosition) {
	in := fields{b: f.bytes()}
	for in.next() {
		switch in.num {
		case 1:
			p.Timeline = in.u32()
		case 2:
			p.Offset = in.uint()
		}
	}
	f.bad = f.bad || in.bad
	return p
}

// Append adds the start. Records use the same encoding.
func (g *GroupStart) Append(dst []byte) []byte {
	dst = putUint(putUint(putString(dst, 1, g.Stream), 2, g.StreamID), 3, g.Epoch)
	for _, p := range g.Positions {
		dst = putPosition(dst, 4, p)
	}
	return putBool(putBool(dst, 5, g.Truncated), 6, g.Follows)
}

// Decode reads what Append wrote. It does not alias b.
func (g *GroupStart) Decode(b []byte) error {
	*g = GroupStart{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			g.Stream = string(f.bytes())
		case 2:
			g.StreamID = f.uint()
		case 3:
			g.Epoch = f.uint()
		case 4:
			g.Positions = append(g.Positions, f.position())
		case 5:
			g.Truncated = f.bool()
		case 6:
			g.Follows = f.bool()
		}
	}
	return f.err("group start")
}

func putGroupStart(dst []byte, g *GroupStart) []byte {
	if g == nil {
		return dst
	}
	dst, mark := openField(dst, 40)
	return closeAt(g.Append(dst), mark)
}

func (f *fields) groupStart() *GroupStart {
	g := new(GroupStart)
	if g.Decode(f.bytes()) != nil {
		f.bad = true
	}
	return g
}

func putFeed(dst []byte, c *Feed) []byte {
	if c == nil {
		return dst
	}
	dst, mark := openField(dst, 41)
	dst = putUint(putUint(dst, 1, c.Epoch), 2, uint64(c.Source))
	dst = putPosition(putPosition(dst, 3, c.From), 4, c.To)
	dst = putUint(putUint(dst, 5, c.Missed), 6, uint64(c.Now))
	for _, m := range c.Messages {
		dst = protowire.AppendBytes(protowire.AppendTag(dst, 7, protowire.BytesType), m)
	}
	return closeAt(dst, mark)
}

func (f *fields) feed() *Feed {
	c, in := new(Feed), fields{b: f.bytes()}
	for in.next() {
		switch in.num {
		case 1:
			c.Epoch = in.uint()
		case 2:
			c.Source = in.u32()
		case 3:
			c.From = in.position()
		case 4:
			c.To = in.position()
		case 5:
			c.Missed = in.uint()
		case 6:
			c.Now = int64(in.uint())
		case 7:
			c.Messages = append(c.Messages, in.bytes())
		}
	}
	f.bad = f.bad || in.bad
	return c
}

// firstMessage returns the message that may name an upload. c may be nil.
func (c *Feed) firstMessage() []byte {
	if c == nil || len(c.Messages) == 0 {
		return nil
	}
	return c.Messages[0]
}

// StreamPlace is the partition and the position of a message in its stream. The zero value is none.
type StreamPlace uint64

// PlaceAt returns the place of a position in one of at most 64 partitions.
func PlaceAt(partition int, position uint64) StreamPlace {
	return StreamPlace(position<<6 | uint64(partition))
}

// Split is the inverse of PlaceAt.
func (p StreamPlace) Split() (partition int, position uint64) { return int(p & 63), uint64(p >> 6) }
