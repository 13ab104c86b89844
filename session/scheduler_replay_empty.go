package session

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// RetainedProber is a Retained that can spare the replays that would find nothing.
type RetainedProber interface {
	// Probe is Horizon, and also reports for each filter whether a message before the horizon may match it.
	Probe(ctx context.Context, tenant string, filters []string) (h Horizon, mayMatch []bool, err error)
	// EndReplay proposes an empty last page for a replay that has not begun, and does not block. The page precedes the
	// session's later commands, including its Disconnect. done is called once and must not block. It gets an error
	// only if the connection has lost its session.
	EndReplay(ref command.SessionRef, filter string, done func(error))
}

// probe is RetainedProber.Probe. mayMatch is nil if the backend cannot tell.
func (sc *scheduler) probe(ctx context.Context, filters []string) (h Horizon, mayMatch []bool, err error) {
	if p, ok := sc.be.Retained.(RetainedProber); ok {
		return p.Probe(ctx, sc.params.ident.Tenant, filters)
	}
	h, err = sc.be.Retained.Horizon(ctx, sc.params.ident.Tenant, filters)
	return h, nil, err
}

// endEmptyReplays ends the new replays that have nothing to send, without the pump. One that the shard tracks is
// kept until its end is committed, so that a takeover meanwhile still gets its horizon.
func (sc *scheduler) endEmptyReplays(fresh []*replay) {
	p, _ := sc.be.Retained.(RetainedProber)
	for _, r := range fresh {
		switch {
		case !r.empty:
		case r.inbox:
			p.EndReplay(sc.params.ref, r.sub.Filter, func(err error) { sc.emptyReplayEnded(r, err) })
		default:
			sc.emptyReplayEnded(r, nil)
		}
	}
}

func (sc *scheduler) emptyReplayEnded(r *replay, err error) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if err != nil {
		sc.life.closeLocked(causeOfError(err, "the end of a replay could not be committed"))
	} else if sc.retained.replays.goesOn(r) {
		sc.retained.remove(r.sub.Filter)
		sc.answerWakeLocked()
	}
}
