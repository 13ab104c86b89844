package raftfsm

import (
	"cmp"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// slowAppend is the duration that separates a quick AppendEntries from one that the link has held up.
	slowAppend     = 500 * time.Millisecond
	minAppendBytes = 64 << 10
)

// appendSizes limits the AppendEntries to followers behind narrow links. Socket buffers can take a whole message
// at once, so the reply to a large one may time out although the link makes progress, and so would every retry.
type appendSizes struct {
	limits sync.Map // raft.ServerID to bytes, while that is below maxAppendBytes
}

// send shortens req to the follower's limit, sends it with call, and adapts the limit.
func (a *appendSizes) send(id raft.ServerID, req *raft.AppendEntriesRequest, call func() error) error {
	stored, _ := a.limits.Load(id)
	limit, limited := stored.(int)
	size := trimBytes(req, cmp.Or(limit, maxAppendBytes))
	began := time.Now()
	err := call()
	switch slow := time.Since(began) >= slowAppend; {
	case err != nil && slow && size > minAppendBytes:
		a.limits.Store(id, max(size/4, minAppendBytes))
	case err != nil || slow || !limited:
	case 2*limit < maxAppendBytes:
		a.limits.Store(id, 2*limit)
	default:
		a.limits.Delete(id)
	}
	return err
}
