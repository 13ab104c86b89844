package control

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

type swapRequest struct {
	Expect command.Setting   `json:"expect"`
	Set    []command.Setting `json:"set"`
}

type swapReply struct {
	Swapped bool `json:"swapped"`
	ruling
}

// SwapRecords commits hidden settings in one entry, unless the setting expect has another value by then. An empty
// value deletes a setting. After an error the outcome is unknown.
func (c *Control) SwapRecords(ctx context.Context, expect command.Setting, set ...command.Setting) (bool, error) {
	reply, err := decide(ctx, c, wire.AskSwapRecords, swapRequest{expect, set}, c.swapRecords)
	return reply.Swapped, err
}

func (c *Control) swapRecords(ctx context.Context, req swapRequest) (swapReply, error) {
	l, err := c.judging(ctx)
	if err != nil {
		return swapReply{}, err
	}
	done, err := l.takeTurn(ctx)
	if err != nil {
		return swapReply{}, err
	}
	defer done()
	if c.groups.View().Settings[req.Expect.Key] != req.Expect.Value {
		return swapReply{}, nil
	}
	var cmd []byte
	for _, s := range req.Set {
		cmd = command.AppendSet(cmd, &command.Set{Setting: s})
	}
	_, err = l.commit(ctx, cmd)
	return swapReply{Swapped: err == nil}, err
}
