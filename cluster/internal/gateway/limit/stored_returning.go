package limit

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// A returning client restores a retained topic or a persistent session that it had. Package quota remembers which
// ones those are, and each limit admits them up to 110%.

// refusesNew reports whether the limit on stored state refuses a session or a retained topic that does not exist.
func (l *Guard) refusesNew(returning bool) bool {
	if returning {
		return l.stored.worst.Load() >= uint32(fitness.StoredOverfull)
	}
	return l.RefusesNewState()
}

// smallWill is the size in bytes up to which a will is admitted however full the stored state is.
const smallWill = 4 << 10

// JudgeConnect sets RefuseNew in the command of a CONNECT, and notes what its client may restore. It refuses a
// session with a large will while the stored state is overfull.
func (l *Guard) JudgeConnect(ctx context.Context, c *command.Connect) error {
	if len(c.Will.Message) > smallWill && l.Overfull() {
		return session.ErrStateFull
	}
	if c.CleanStart && c.ExpiryS == 0 {
		l.Quotas.NoteCleanSession(ctx, c.Key, l.RefusesNewState())
	}
	if c.HasWill {
		// The will of the previous connection may have deleted the topic at any time, and through any node.
		if will, err := command.DecodeMessage(c.Will.Message); err == nil && will.Retain && will.PayloadSize() == 0 {
			l.Quotas.NoteCleared(c.Key, will.Topic)
		}
	}
	c.RefuseNew = l.RefusesNewState() && l.refusesNew(l.Quotas.HadSession(c.Key))
	return nil
}

// noteDeletion lets a client restore the retained topic that it deletes. That takes a read, so it is skipped while no
// limit is near.
func (l *Guard) noteDeletion(ctx context.Context, tenant string, m *command.Message) {
	if m.Publisher != "" && (l.RefusesNewState() || l.retained.isNear(ctx, l, tenant)) && l.deletes(ctx, tenant, m) {
		l.Quotas.NoteCleared(command.SessionKey{Tenant: tenant, ClientID: m.Publisher}, m.Topic)
	}
}
