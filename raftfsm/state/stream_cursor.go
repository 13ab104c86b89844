package state

import (
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// cursor returns the position of a stream's reader, or "". Few subscriptions have one, so it is no field of sub.
func (u *sub) cursor() string { return u.sess.tenant.cursors[u] }

func (ss *session) hasCursor() bool {
	return ss.durable && len(ss.tenant.cursors) > 0 && slices.ContainsFunc(ss.subs, func(u *sub) bool { return u.cursor() != "" })
}

// setCursor ignores an empty cursor. The caller updates the digest.
func (u *sub) setCursor(cursor string) {
	if cursor == "" {
		return
	}
	t := u.sess.tenant
	if t.cursors == nil {
		t.cursors = make(map[*sub]string)
	}
	t.cursors[u] = strings.Clone(cursor)
}

func (s *Shard) applySetCursor(c *command.SetCursor) command.ResultCode {
	ss, code := s.current(&c.Ref)
	if code != command.OK {
		return code
	}
	at, ok := ss.findSub(c.Filter)
	switch {
	case !ok:
		return command.NoMatch
	case c.Cursor == "" || len(c.Cursor) > command.MaxCursorBytes:
		return command.Invalid
	}
	u := ss.subs[at]
	s.sum.sub(u.hash())
	u.setCursor(c.Cursor)
	s.sum.add(u.hash())
	u.store |= subDirty
	ss.subsNew = true
	ss.markDirty(s)
	return command.OK
}
