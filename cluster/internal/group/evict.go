package group

import (
	"cmp"
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// EvictSessions deletes up to limit sessions that hold no messages and have been offline for a time, oldest first. The
// shard keeps a session that a client or a message reaches before the commit. report gets the deleted sessions, if there
// are any, even after ctx has ended. It must not block.
func (l *Lead) EvictSessions(ctx context.Context, offline time.Duration, limit int, report func([]command.SessionKey)) error {
	if l.State.Settings().FeatureLevel < local.FeatureSafeDefaults {
		return nil
	}
	refs := l.State.UnusedSessions(l.now()-offline.Milliseconds(), limit)
	if len(refs) == 0 {
		return nil
	}
	var cmds []byte
	for _, ref := range refs {
		cmds = command.AppendEndSession(cmds, &command.EndSession{Key: ref.SessionKey, Epoch: ref.Epoch, IfUnused: true})
	}
	done := make(chan error, 1)
	l.merge.SubmitWithin(command.AppendBatch(nil, &command.BatchHeader{}, cmds), 0, func(res command.BatchResult, _ uint64, err error) {
		var results []command.Result
		if err = cmp.Or(err, frozenError(res)); err == nil {
			results, err = command.DecodeResults(res.Results, len(refs))
		}
		var deleted []command.SessionKey
		for i := range min(len(results), len(refs)) {
			if results[i].Code == command.OK {
				deleted = append(deleted, refs[i].SessionKey)
			}
		}
		if len(deleted) > 0 {
			report(deleted)
		}
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
