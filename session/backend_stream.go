package session

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Streams gives access to streams. Its methods return the errors of Sessions, or ErrNoStream. Sessions.Subscribe
// stores the first cursor of a subscription (Subscription.Cursor), and Sessions.Connect returns the latest.
type Streams interface {
	// OpenStream finds a stream and the position of start in each partition. It is linearizable. start is
	// StreamEarliest, StreamLatest or a time in unix ms.
	OpenStream(ctx context.Context, tenant, name string, start int64) (StreamCursor, error)
	// ReadStream reads a page from any replica. It does not wait for messages, and an empty page is not an error.
	// The page stays valid after the call.
	//
	// After a page without More, wake is called when the partition may have a message at Next or may be gone,
	// even if that happened during the call. After ErrNoStream, it is called when a stream may have the name. wake may
	// be called on any goroutine, before ReadStream returns, and without cause; it does not block. The implementation
	// forgets wake once it has called it or ctx is done.
	// ctx lasts until the partition's next read, so the implementation limits the duration of the read.
	ReadStream(ctx context.Context, q StreamQuery, wake func()) (StreamPage, error)
	// SetCursor stores the cursor of a subscription. It does not block. It takes effect after earlier calls and
	// before a later Disconnect of the session. done is called exactly once, on any goroutine, with nil if the
	// command was committed.
	SetCursor(ref command.SessionRef, filter, cursor string, done func(error))
}

// The values of start in Streams.OpenStream that are not times.
const (
	StreamEarliest int64 = -1 // the oldest message that is stored now
	StreamLatest   int64 = -2 // the next message
)

// StreamPosition is the place of a message in a partition. Offsets count from 1. A restore or a recovery starts
// a new timeline.
type StreamPosition struct {
	Timeline uint32
	Offset   uint64
}

// StreamCursor is a reader's place in a stream.
type StreamCursor struct {
	// ID tells the stream from others that had its name.
	ID uint64
	// Filter is the stream's topic filter.
	Filter string
	// Positions has the next message of each partition.
	Positions []StreamPosition
	// Truncated is true for each partition from which retention may have removed a message that was published at or
	// after the start time. Its position is that of its oldest message. Truncated may be nil.
	Truncated []bool
	// Numberings has the numbering of each partition. It is nil if all positions are equal to their offsets.
	Numberings []router.StreamNumbering
}

// StreamQuery selects a page of one partition.
type StreamQuery struct {
	Tenant, Name          string
	ID                    uint64
	Partition, Partitions int
	From                  StreamPosition
	// MaxMsgs and MaxBytes are at least 1. The first message is returned even if it exceeds MaxBytes.
	MaxMsgs, MaxBytes int
}

// StreamPage is a run of a partition's messages.
type StreamPage struct {
	// Messages have Seq, which is the offset, and Msg. Large payloads are readable as in a Page.
	Messages []Delivery
	// Gap counts the messages between StreamQuery.From and this page that retention has removed.
	Gap uint64
	// Next is where to continue, and has the timeline of Messages. More says that there is a message already.
	Next StreamPosition
	More bool
	// Numbering gives the positions that clients see for these offsets.
	Numbering router.StreamNumbering
}
