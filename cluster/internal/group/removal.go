package group

import (
	"context"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

type askFunc func(ctx context.Context, node string, q byte, body []byte) ([]byte, error)

func (i *Info) has(node string) bool {
	return slices.ContainsFunc(i.Members, func(m Member) bool { return m.ID == node })
}

// confirmRemoval reports whether node has left a group. A deposed leader does not know the voters that its
// successor has added, so a majority must confirm the leader before its list of members is read.
func confirmRemoval(ctx context.Context, send askFunc, leader string, group uint32, node string) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*InfoTimeout)
	defer cancel()
	body := wire.Uint(nil, uint64(group))
	if _, err := send(ctx, leader, wire.AskReadIndex, body); err != nil {
		return false
	}
	resp, err := send(ctx, leader, wire.AskGroup, body)
	if err != nil {
		return false
	}
	info, err := ask.Decode[Info](resp)
	return err == nil && !info.has(node)
}
