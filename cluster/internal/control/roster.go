package control

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// rosterRequest carries one encoded command about users or rules.
type rosterRequest struct {
	Command []byte `json:"command"`
}

type rosterReply struct {
	Code command.ResultCode `json:"code"`
	ruling
}

// CommitRoster has the control leader commit a command about users or rules, and returns its result. After
// local.ErrNoLeader the outcome is unknown.
func (c *Control) CommitRoster(ctx context.Context, cmd []byte) (command.ResultCode, error) {
	reply, err := decide(ctx, c, wire.AskRoster, rosterRequest{cmd}, c.commitRoster)
	return reply.Code, err
}

func (c *Control) commitRoster(ctx context.Context, req rosterRequest) (reply rosterReply, err error) {
	l, err := c.judging(ctx)
	if err != nil {
		return reply, err
	}
	reply.Code, err = l.commit(ctx, req.Command)
	return reply, err
}
