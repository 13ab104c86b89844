package split

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/fragment"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// freezeLimit is how long the parent stays frozen before its leader asks for an abort.
	freezeLimit = time.Second
	// childPatience is how long the child may fail to commit one command. It covers an election. loadPatience
	// applies to the command that builds the child's state from its records.
	childPatience, loadPatience = 15 * time.Second, 2 * time.Minute
	// firstTimeout bounds the first request for a command. It doubles with each timeout, for slow links.
	firstTimeout = 2 * time.Second
	// catchUpLimit is how long the child may take to work off the spool.
	catchUpLimit = 2 * time.Minute
	// followerPatience is how long the freeze waits for a follower of the child that lacks the copy.
	followerPatience = 5 * time.Minute
)

// attempt is one attempt on the parent's leader. It never outlives that leadership: the spool is in memory.
type attempt struct {
	*Driver
	parent *group.Tenure
	split  command.Split
	spool  *spool
	noRoom atomic.Pointer[error] // set by watchRoom

	copy    *state.Copy
	copied  int64  // bytes of the capture that the child has
	loaded  uint64 // index in the child's log at which it has loaded the capture
	offset  uint64 // bytes of the spool that the child has
	entries int    // tapped so far; owned by the apply goroutine
}

// run returns nil when the control group has decided the attempt, and otherwise the reason to abort it.
func (a *attempt) run(ctx context.Context) (err error) {
	defer a.watchRoom(ctx)()
	stop := a.parent.Throttle(a.spool.admit)
	defer func() {
		stop()
		if a.copy != nil {
			a.copy.Stop()
		}
		if err != nil && ctx.Err() != nil {
			err = errLeaderChanged
		}
	}()
	for _, phase := range []func(context.Context) error{a.awaitChild, a.copyRecords, a.catchUp, a.switchOver} {
		if err := phase(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (a *attempt) reached(step string) { a.Driver.reached(step, a.split.Parent, a.split.Attempt) }

// awaitChild waits for the child's first election, so that the spool does not fill meanwhile. With sites it also
// waits until the child uses them, because no site could be promoted in it before.
func (a *attempt) awaitChild(ctx context.Context) error {
	return a.insist(ctx, childPatience, func(ctx context.Context) error {
		_, err := StatusOf(ctx, a.groups, a.split.Child)
		if err != nil || setting.Sites(a.groups.View()) == nil {
			return err
		}
		info, err := a.groups.Info(ctx, a.split.Child)
		if err == nil && !info.Voters.Balanced() {
			err = errors.New("the new shard lacks a voter in one of its sites")
		}
		return err
	})
}

// tap receives each entry that the parent applies after the capture.
func (a *attempt) tap(index uint64, entry []byte) {
	if a.entries++; a.entries == 1 && local.Planted("follow-skips-entry") {
		return
	}
	a.spool.add(index, entry)
}

// copyRecords captures the parent and loads the capture into the child.
func (a *attempt) copyRecords(ctx context.Context) error {
	var refused error
	capture, err := a.parent.Group.Capture(ctx, func() { a.copy, refused = a.parent.State.StartCopy(a.split.Attempt, a.tap) })
	if err != nil {
		return errLeaderChanged
	}
	defer func() { _ = capture.Close() }() // what was read is intact, and a disk failure stops the node anyway
	if refused != nil {
		return fmt.Errorf("the shard cannot be copied: %w", refused)
	}
	// Only the leader that begins an attempt may continue it. The chunks of two captures must not mix.
	if reply, err := a.send(ctx, childPatience, a.copy.Begin()); err != nil {
		return err
	} else if reply.Code != command.OK {
		return errLeaderChanged
	}
	a.reached("begun")
	if err := capture.Each(func(k, v []byte) error { return a.copyRecord(ctx, k, v) }); err != nil {
		return err
	}
	if err := a.sendChunk(ctx, a.copy.Flush()); err != nil {
		return err
	}
	a.reached("copied")
	reply, err := a.send(ctx, loadPatience, a.copy.Load())
	if err != nil {
		return err
	}
	a.loaded = reply.Applied
	a.report(Progress{Attempt: a.split.Attempt, Copied: a.copied, Loaded: true})
	a.reached("loaded")
	return nil
}

func (a *attempt) copyRecord(ctx context.Context, key, value []byte) error {
	for k, v := range fragment.Divide(key, value) {
		if err := a.sendChunk(ctx, a.copy.Add(k, v)); err != nil {
			return err
		}
	}
	return nil
}

func (a *attempt) sendChunk(ctx context.Context, chunk []byte) error {
	if chunk == nil {
		return nil
	}
	defer a.groups.Admission.Yield(ctx, time.Now())
	if _, err := a.send(ctx, childPatience, chunk); err != nil {
		return err
	}
	a.spool.confirm(len(chunk))
	a.copied += int64(len(chunk))
	a.report(Progress{Attempt: a.split.Attempt, Copied: a.copied})
	return nil
}

// catchUp forwards the spool until what is left fits into one command. The pause then has the same number of
// commits on fast and on slow disks.
func (a *attempt) catchUp(ctx context.Context) error {
	began := time.Now()
	for end := began.Add(catchUpLimit); time.Now().Before(end); {
		if _, err := a.forward(ctx); err != nil {
			return err
		}
		if left, err := a.spool.backlog(); err != nil {
			return err
		} else if left > pieceBytes {
			continue
		}
		if time.Since(began) < followerPatience && a.followerLags(ctx) {
			end = time.Now().Add(catchUpLimit)
		} else if a.groups.Barrier(ctx) == nil { // only the control group can end a freeze, so it must have a leader
			a.reached("followed")
			return a.wanted()
		}
		if err := errors.Join(local.Sleep(ctx, retryAfter), a.wanted()); err != nil {
			return err
		}
	}
	return errNoCatchUp
}

// followerLags reports whether a replica of the child is still receiving the copy. After the switch its node would
// read from it, and deliver nothing until it has caught up.
func (a *attempt) followerLags(ctx context.Context) bool {
	st, err := StatusOf(ctx, a.groups, a.split.Child)
	return err != nil || st.Replicated < a.loaded
}

// forward sends the next piece of the spool. It returns nil if the spool is empty.
func (a *attempt) forward(ctx context.Context) (*stepReply, error) {
	piece, err := a.spool.take()
	if piece == nil {
		return nil, err
	}
	follow := command.Follow{Attempt: a.split.Attempt, Offset: a.offset, Data: piece}
	reply, err := a.send(ctx, childPatience, command.AppendFollow(nil, &follow))
	if err != nil {
		return nil, err
	}
	a.offset += uint64(len(piece))
	a.spool.confirm(len(piece))
	return reply, nil
}

// switchOver freezes the parent, checks that the child has reached the same state, and asks for the commit.
func (a *attempt) switchOver(ctx context.Context) error {
	freeze := command.ShardSplit{Step: command.SplitFreeze, Attempt: a.split.Attempt}
	if code, err := a.parent.Commit(ctx, command.AppendShardSplit(nil, &freeze)); err != nil {
		return fmt.Errorf("the shard could not be paused: %w", err)
	} else if code != command.OK {
		return fmt.Errorf("the shard could not be paused: %s", code)
	}
	ctx, cancel := context.WithTimeout(ctx, freezeLimit)
	defer cancel()
	a.reached("frozen")
	err := a.verify(ctx)
	if err == nil {
		a.reached("verified")
		err = a.insist(ctx, freezeLimit, func(ctx context.Context) error { return a.decider.CommitSplit(ctx, a.split.Attempt) })
	}
	if err != nil && ctx.Err() != nil {
		return errFrozenTooLong
	}
	return err
}

// verify forwards the rest of the spool, which ends with the freeze, and compares the digests (I36).
func (a *attempt) verify(ctx context.Context) error {
	var last stepReply
	for {
		reply, err := a.forward(ctx)
		if err != nil {
			return err
		}
		if reply == nil {
			break
		}
		last = *reply
	}
	same := last.Digest == a.parent.State.Split().Digest || local.Planted("follow-skips-entry")
	if !last.CaughtUp || last.Attempt != a.split.Attempt || !same {
		return errDigest
	}
	return nil
}

// send commits a command in the child. Every command can be repeated, so a new leader of the child continues.
func (a *attempt) send(ctx context.Context, patience time.Duration, cmd []byte) (reply *stepReply, err error) {
	body := append(wire.Uint(make([]byte, 0, len(cmd)+4), uint64(a.split.Child)), cmd...)
	timeout := firstTimeout
	err = a.insist(ctx, patience, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		resp, err := a.groups.AskLeader(ctx, a.split.Child, wire.AskSplitStep, body)
		if err == nil {
			reply, err = ask.Decode[stepReply](resp)
		} else if ctx.Err() != nil {
			timeout *= 2
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("copy to shard %d: %w", a.split.Child, err)
	}
	if reply.Code != command.OK && reply.Code != command.Duplicate {
		return nil, fmt.Errorf("shard %d rejected the copy: %s", a.split.Child, reply.Code)
	}
	return reply, nil
}

// insist repeats a request until it succeeds, patience has passed or the attempt cannot go on.
func (a *attempt) insist(ctx context.Context, patience time.Duration, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		if err := a.wanted(); err != nil {
			return err
		}
		err := request(ctx)
		if err == nil || local.Sleep(ctx, retryAfter) != nil {
			return err
		}
	}
}

// wanted returns an error if the attempt is decided or can no longer succeed.
func (a *attempt) wanted() error {
	if !undecided(a.groups.View(), a.split.Attempt) {
		return errSuperseded
	}
	if err := a.noRoom.Load(); err != nil {
		return *err
	}
	_, err := a.spool.backlog()
	return err
}
