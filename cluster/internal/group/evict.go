package group

import (
	"cmp"
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// EvictSessions deletes up to limit sessions that hold no messages and have been offline for a time, oldest first. It
// returns the deleted ones. The shard keeps a session that a client or a message reaches before the commit.
func (l *Lead) EvictSessions(ctx context.Context, offline time.Duration, limit int) ([]command.SessionKey, error) {
	if l.State.Settings().FeatureLevel < local.FeatureSafeDefaults {
		return nil, nil
	}
	refs := l.State.UnusedSessions(l.now()-offline.Milliseconds(), limit)
	if len(refs) == 0 {
		return nil, nil
	}
	var cmds []byte
	for _, ref := range refs {
		cmds = command.AppendEndSession(cmds, &command.EndSession{Key: ref.SessionKey, Epoch: ref.Epoch, IfUnused: true})
	}
	var results []command.Result
	done := make(chan error, 1)
	l.merge.SubmitWithin(command.AppendBatch(nil, &command.BatchHeader{}, cmds), 0, func(res command.BatchResult, _ uint64, err error) {
		if err = cmp.Or(err, frozenError(res)); err == nil {
			results, err = command.DecodeResults(res.Results, len(refs))
		}
		done <- err
	})
	select {
	case err := <-done:
		var deleted []command.SessionKey
		for i := range min(len(results), len(refs)) {
			if results[i].Code == command.OK {
				deleted = append(deleted, refs[i].SessionKey)
			}
		}
		return deleted, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
