package gateway

import (
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// SetCursor implements session.Streams.
func (gw *Gateway) SetCursor(ref command.SessionRef, filter, cursor string, done func(error)) {
	cmd := &command.SetCursor{Ref: ref, Filter: filter, Cursor: cursor}
	gw.cursors.add(cmd)
	finish := func(res command.Result, _ uint64, err error) {
		gw.cursors.remove(cmd)
		if err == nil && res.Code != command.OK && res.Code != command.NoMatch {
			done(refusal(res.Code))
		} else {
			done(streamError(err))
		}
	}
	if !gw.sessionLane(ref.SessionKey).Push(func(dst []byte) []byte { return command.AppendSetCursor(dst, cmd) }, finish) {
		finish(command.Result{}, 0, session.ErrUnavailable)
	}
}

// pendingCursors lists the SetCursor commands that are in lanes, so that a takeover can collect them.
type pendingCursors struct {
	mu sync.Mutex
	of map[command.SessionRef][]*command.SetCursor
}

func (p *pendingCursors) add(c *command.SetCursor) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.of == nil {
		p.of = map[command.SessionRef][]*command.SetCursor{}
	}
	p.of[c.Ref] = append(p.of[c.Ref], c)
}

func (p *pendingCursors) remove(c *command.SetCursor) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.of[c.Ref] = slices.DeleteFunc(p.of[c.Ref], func(o *command.SetCursor) bool { return o == c }); len(p.of[c.Ref]) == 0 {
		delete(p.of, c.Ref)
	}
}

// encode returns the commands of a connection, oldest first.
func (p *pendingCursors) encode(ref command.SessionRef) (cmds [][]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.of[ref] {
		cmds = append(cmds, command.AppendSetCursor(nil, c))
	}
	return cmds
}
