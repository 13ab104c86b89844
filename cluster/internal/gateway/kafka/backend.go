package kafka

import (
	"context"
	"errors"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Streams reads the cluster's streams. Its methods return state.ErrNoStream only if that is certain, and all but Poll
// are linearizable.
type Streams interface {
	// List returns the partitions of all streams of a tenant.
	List(ctx context.Context, tenant string) ([]state.StreamView, error)
	// Partition describes one partition.
	Partition(ctx context.Context, ref state.StreamRef) (state.StreamView, error)
	// Seek returns the first message that was published at or after a time in unix ms, or the end.
	Seek(ctx context.Context, ref state.StreamRef, at int64) (state.StreamPosition, error)
	// Read returns a page, which is empty only at the end of the partition.
	Read(ctx context.Context, ref state.StreamRef, from state.StreamPosition, maxMsgs, maxBytes int) (state.StreamPage, error)
	// Poll returns a page from any replica. After a page without More, it calls wake once when the partition may have
	// changed, unless ctx is done.
	Poll(ctx context.Context, ref state.StreamRef, from state.StreamPosition, maxMsgs, maxBytes int, wake func()) (state.StreamPage, error)
}

// Payloads keeps a large payload readable while it is sent, even if retention removes its message.
type Payloads interface {
	Keep(m *command.Message) error
}

// GroupKey names a consumer group.
type GroupKey struct{ Tenant, Name string }

// Owner is the user of a group. If the cluster verifies no user names, a group belongs to everybody.
type Owner struct {
	User     string
	Verified bool
}

// Offsets are the committed offsets of a group in one stream, by partition. 0 means that there is none.
type Offsets struct {
	StreamID   uint64
	Partitions []uint64
}

// Groups stores the offsets of consumer groups, and connects their members to the coordinators.
type Groups interface {
	// Coordinates reports whether this node is the coordinator of a group at the moment. It does not block.
	Coordinates(key GroupKey) bool
	// Ask passes a request to Coordinator.Answer on the group's coordinator, which may be this node.
	Ask(ctx context.Context, key GroupKey, request []byte) ([]byte, error)
	// Open creates or takes over a group's session, and returns its offsets by stream. From then on, no earlier
	// GroupSession can store offsets. It may return ErrNotOwner.
	Open(ctx context.Context, key GroupKey, owner Owner) (GroupSession, map[string]Offsets, error)
	// Committed returns a group's offsets by stream. It is linearizable, and may return ErrNotOwner.
	Committed(ctx context.Context, key GroupKey, owner Owner) (map[string]Offsets, error)
	// Names returns an owner's groups that have committed offsets.
	Names(ctx context.Context, tenant string, owner Owner) ([]string, error)
}

// GroupSession is a coordinator's right to store the offsets of a group.
type GroupSession interface {
	// Store returns once a quorum has the offsets on disk. Calls take effect in order, including those that fail.
	// It returns session.ErrStale if the right has ended.
	Store(ctx context.Context, stream string, offsets Offsets) error
	// Lost reports whether the right is known to have ended. It does not block.
	Lost() bool
	// Close gives up the right, and deletes the session unless keep is set. It does not block.
	Close(keep bool)
}

// ErrNotOwner means that a group belongs to another user.
var ErrNotOwner = errors.New("the group belongs to another user")
