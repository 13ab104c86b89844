package payload

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/origin"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// UploadThrough brings a payload to a shard. The message must follow through the same lane: if the shard splits,
// both halves get the upload, and each needs the message to release it.
//
// All uploads together have only a few parts in the lane, so that other
// commands pass between them. An upload waits through an election, because beginning again would take longer.
func (pc *Carrier) UploadThrough(ctx context.Context, l *lane.Lane, id uint64, m *command.Message) error {
	inc := pc.groups.LaneIncarnation()
	landed := make(chan error, m.Body.Size/command.PartSize+1)
	var failed atomic.Bool
	sent, pace := 0, courtesy{heard: &pc.groups.SmallEntries}
	var took atomic.Int64 // nanoseconds that the last finished part took
	err := eachPart(m, func(index uint32, data []byte) error {
		// Rest before taking a turn, so that other uploads can use it.
		if rest := pace.restAfter(time.Duration(took.Load())); rest > 0 {
			if err := local.Sleep(ctx, rest); err != nil {
				return err
			}
		}
		if err := l.TakeTurn(ctx); err != nil {
			return err
		}
		begun := time.Now()
		done := func(res command.Result, _ uint64, err error) {
			if err == nil && res.Code != command.OK {
				err = fmt.Errorf("%w: part %d of a payload: %v", session.ErrUnavailable, index, res.Code)
			}
			if errors.Is(err, lane.ErrNoResult) { // if the part was refused, the command that names the upload fails
				err = nil
			}
			if err != nil {
				failed.Store(true)
			}
			landed <- err
			took.Store(int64(time.Since(begun)))
			l.EndTurn()
		}
		sent++
		part := command.Part{Upload: id, Index: index, Data: data}
		if err := l.AddKept(inc, func(dst []byte) []byte { return command.AppendPart(dst, &part) }, done); err != nil {
			done(command.Result{}, 0, err)
		}
		if failed.Load() {
			return origin.ErrPayloadGone // landed says why
		}
		return nil
	})
	for ; sent > 0; sent-- {
		select {
		case e := <-landed:
			if e != nil {
				err = e
			}
		case <-ctx.Done():
			err, sent = context.Cause(ctx), 1
		}
	}
	if err != nil {
		dropUpload(l, id)
	}
	return err
}

// dropUpload tells a shard that no message will name an upload, and reports whether the lane took the command.
// If the command is lost, the shard drops the upload when this incarnation ends.
func dropUpload(l *lane.Lane, id uint64) bool {
	part := command.Part{Upload: id, Drop: true}
	return l.Push(func(dst []byte) []byte { return command.AppendPart(dst, &part) }, func(command.Result, uint64, error) {})
}

// DropUnused drops the upload of an encoded message that will not be sent. l is the lane that carried the upload.
func DropUnused(l *lane.Lane, raw []byte) {
	if m, err := command.DecodeMessage(raw); err == nil && m.Body.Upload != 0 {
		dropUpload(l, m.Body.Upload)
	}
}
