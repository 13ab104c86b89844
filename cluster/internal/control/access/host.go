package access

import (
	"context"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/control"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/quota"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Host is what a Keeper needs of its node.
type Host interface {
	// View is what the node's replica of the control group has applied.
	View() *state.ControlView
	// Barrier returns when View has everything that was committed before the call.
	Barrier(ctx context.Context) error
	// Leads reports whether the node leads the control group.
	Leads() bool
	// CommitRoster has the control leader commit a command. After an error the outcome is unknown.
	CommitRoster(ctx context.Context, cmd []byte) (command.ResultCode, error)
	// Ask puts a question to a node, and AskLeader to the leader of a group. Either may be this node.
	Ask(ctx context.Context, node string, question byte, body []byte) ([]byte, error)
	AskLeader(ctx context.Context, group uint32, question byte, body []byte) ([]byte, error)
	Shards
	Memory
}

// Memory is what a Keeper needs of the limit on stored state.
type Memory interface {
	// AdmitStored returns the refusal for a request that adds about so many bytes, or nil.
	AdmitStored(bytes int64) error
}

// Shards is what a Keeper needs of the shards.
type Shards interface {
	// Usage returns what a tenant has in all shards.
	Usage(ctx context.Context, tenant string) state.Usage
	// LedShards returns those that the node leads.
	LedShards() []*group.Lead
	// LedShard returns a shard that the node leads, with everything that was committed before the call.
	// propose puts commands into its log, and does not wait.
	LedShard(ctx context.Context, id uint32) (shard *state.Shard, propose func(cmds []byte), err error)
}

// Parts are the rooms that make the Host of a running node.
type Parts struct {
	*ask.Peers
	*group.Set
	*control.Control
	Memory
	Quotas *quota.Book
}

var _ Host = Parts{}

// LedShard implements Host.
func (p Parts) LedShard(ctx context.Context, id uint32) (*state.Shard, func([]byte), error) {
	lead, g := p.Leading(id), p.Group(id)
	if lead == nil || g == nil {
		return nil, nil, fmt.Errorf("%w: this node does not lead shard %d", local.ErrNoLeader, id)
	}
	index, err := g.ReadIndex(ctx)
	if err == nil {
		err = g.WaitApplied(ctx, index)
	}
	return lead.State, lead.Propose, err
}

// Usage implements Host.
func (p Parts) Usage(ctx context.Context, tenant string) state.Usage {
	return p.Quotas.Usage(ctx, tenant)
}
