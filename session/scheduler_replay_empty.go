package session

// endEmptyReplays ends the new replays that have nothing to send, without the pump. One that the shard tracks is
// kept until its end is committed, so that a takeover meanwhile still gets its horizon.
func (sc *scheduler) endEmptyReplays(fresh []*replay) {
	for _, r := range fresh {
		switch {
		case !r.empty:
		case r.inbox:
			sc.be.Inbox.EndReplay(sc.params.ref, r.sub.Filter, func(err error) { sc.emptyReplayEnded(r, err) })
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
