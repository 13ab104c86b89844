package payload

import (
	"context"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// A retained payload goes into the inbox of each durable session that subscribes. A shared upload brings it to
// the sessions' shard once: its number names the retained payload, and messages do not use it up.

const (
	// sharedIdle is how long a shared upload stays after its last use, if no inbox has the payload.
	// sharedIdleRemote applies on a node without a replica, which cannot see the inboxes.
	sharedIdle       = 5 * time.Second
	sharedIdleRemote = time.Minute
	// storedTimes is how often an upload may be on the disk for a moment: in the write-ahead log, in the Raft
	// log, in the state database, and in the output of a compaction.
	storedTimes = 4
)

// sharedUploads are the shared uploads that this process has made or is making.
type sharedUploads struct {
	mu       sync.Mutex
	of       map[sharedKey]*sharedUpload // guarded by mu, as all below
	finished uint64                      // counts uploads
	inFlight int64                       // bytes of the uploads for inboxes in progress, shared or not
	expiring bool                        // the goroutine runs
}

type sharedKey struct {
	shard  uint32
	number uint64
}

// sharedUpload is guarded by sharedUploads.mu.
type sharedUpload struct {
	busy     chan struct{} // not nil during the upload or its drop, and closed after it
	finished uint64        // sharedUploads.finished after the last upload
	used     time.Time
	lane     *lane.Lane // carried the upload; after a split it takes the drop to both halves
}

// ToInboxThrough brings the payload of a retained message from the shard from to the shard of a lane. It calls
// propose with the encoded message, and again after an upload if the shard answers BodyGone. It returns the last
// result. session.ErrNoSpace and origin.ErrPayloadGone mean that this call has added nothing to the inbox.
func (pc *Carrier) ToInboxThrough(ctx context.Context, from uint32, to *lane.Lane, m *command.Message,
	propose func(raw []byte) (command.ResultCode, error),
) (command.ResultCode, error) {
	named := *m
	key := sharedKey{to.Shard, command.SharedUpload(from, m.Body.ID)}
	named.Body = command.Body{Size: m.Body.Size, Upload: key.number, Sum: m.Body.Sum}
	if from == to.Shard {
		named.Body.ID = m.Body.ID
	}
	raw, seen := named.Append(nil), pc.shared.use(key)
	if code, err := propose(raw); err != nil || code != command.BodyGone {
		return code, err
	}
	if err := pc.uploadShared(ctx, to, key, seen, m); err != nil {
		return 0, err
	}
	return propose(raw)
}

// use keeps a shared upload from expiring. It returns how many uploads have finished so far.
func (s *sharedUploads) use(key sharedKey) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if u := s.of[key]; u != nil {
		u.used = time.Now()
	}
	return s.finished
}

// uploadShared uploads a payload, unless another connection has finished that upload after use returned seen.
func (pc *Carrier) uploadShared(ctx context.Context, l *lane.Lane, key sharedKey, seen uint64, m *command.Message) error {
	s := &pc.shared
	s.mu.Lock()
	for s.of[key] != nil && s.of[key].busy != nil {
		busy := s.of[key].busy
		s.mu.Unlock()
		select {
		case <-busy:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		s.mu.Lock()
	}
	if u := s.of[key]; u != nil && u.finished > seen {
		s.mu.Unlock()
		return nil
	}
	if old := s.of[key]; old != nil && old.lane != l {
		dropUpload(old.lane, key.number) // the child's copy would otherwise stay until this process ends
	}
	u := &sharedUpload{busy: make(chan struct{}), lane: l}
	s.of[key] = u
	if !s.expiring {
		s.expiring = true
		pc.Go(pc.expireShared)
	}
	s.mu.Unlock()

	err := pc.uploadIfSpace(ctx, l, key.number, m)

	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.finished++
		u.finished = s.finished
	}
	close(u.busy)
	u.busy, u.used = nil, time.Now()
	return err
}

// uploadIfSpace is Upload for a payload that a subscription asks for. It returns session.ErrNoSpace if the
// upload could take a disk below disk_free_min, which would stop the publishers of the whole cluster.
func (pc *Carrier) uploadIfSpace(ctx context.Context, l *lane.Lane, number uint64, m *command.Message) error {
	s, size := &pc.shared, int64(m.Body.Size)
	free, err := pc.DiskFree()
	measured := err == nil && pc.groups.Replica(l.Shard) != nil
	if pc.diskLow() {
		return session.ErrNoSpace
	}
	s.mu.Lock()
	fits := !measured || storedTimes*(s.inFlight+size) <= free-pc.Cfg.Limits.DiskFreeMin
	if fits {
		s.inFlight += size
	}
	s.mu.Unlock()
	if !fits {
		return session.ErrNoSpace
	}
	err = pc.UploadThrough(ctx, l, number, m)
	s.mu.Lock()
	s.inFlight -= size
	s.mu.Unlock()
	return err
}

// expireShared drops the shared uploads that nobody needs. It runs while there are any.
func (pc *Carrier) expireShared() {
	s := &pc.shared
	for more := true; more && local.Sleep(pc.Ctx, sweepEvery) == nil; {
		s.mu.Lock()
		idle := map[sharedKey]time.Time{}
		for key, u := range s.of {
			if u.busy == nil && time.Since(u.used) >= sharedIdle {
				idle[key] = u.used
			}
		}
		s.mu.Unlock()
		for key, used := range idle {
			if !pc.stillShared(key, used) {
				pc.dropShared(key, used)
			}
		}
		s.mu.Lock()
		more = len(s.of) > 0
		s.expiring = more
		s.mu.Unlock()
	}
}

// stillShared reports whether an idle upload should stay. While an inbox has its payload, it costs no space.
func (pc *Carrier) stillShared(key sharedKey, used time.Time) bool {
	if r := pc.groups.ServingReplica(key.shard); r != nil {
		return r.State.UploadHeld(pc.NodeID, pc.groups.LaneIncarnation(), key.number)
	}
	return time.Since(used) < sharedIdleRemote
}

// dropShared drops an upload, unless it was used again. The drop enters the lane before any later upload with
// the same number.
func (pc *Carrier) dropShared(key sharedKey, used time.Time) {
	s := &pc.shared
	s.mu.Lock()
	u := s.of[key]
	if u.busy != nil || !u.used.Equal(used) {
		s.mu.Unlock()
		return
	}
	u.busy = make(chan struct{})
	s.mu.Unlock()
	dropped := dropUpload(u.lane, key.number)
	s.mu.Lock()
	defer s.mu.Unlock()
	close(u.busy)
	if u.busy = nil; dropped {
		delete(s.of, key)
	}
}
