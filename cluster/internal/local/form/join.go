package form

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// How a node joins a cluster that exists. It shows its join token to any member, and this member asks the
// control leader. The leader commits the node as joining. Only then does the node write down that it belongs
// to the cluster. It opens a replica of the control group without a vote, and waits until the leader adds it.

// joinEvery is how often a node asks again to be let in.
const joinEvery = 500 * time.Millisecond

// errRefused means that this node was refused, and that asking again will not help.
var errRefused = errors.New("refused")

// join asks every address until a member lets this node in.
func (f *Formation) join(ctx context.Context, h *HelloServer) error {
	tick := time.NewTicker(joinEvery)
	defer tick.Stop()
	for told := map[string]string{}; ; { // the last error of each address
		for _, addr := range f.Seeds.Lookup(ctx).Addrs {
			done, err := f.joinAt(ctx, addr)
			switch {
			case done:
				h.Set(f.Hello())
				return nil
			case errors.Is(err, errRefused):
				return err
			case err != nil && err.Error() != told[addr]:
				told[addr] = err.Error()
				f.Log.Info("waiting to join the cluster", zap.String("event", "node.joining"), zap.String("peer", addr), zap.Error(err))
			}
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
	}
}

// joinAt asks one member to let this node in. It reports whether the member did.
func (f *Formation) joinAt(ctx context.Context, addr string) (bool, error) {
	say := f.Hello()
	say.Joining, say.Token, say.FeatureLevel = true, f.Cfg.JoinToken, local.KnownFeatureLevel
	if f.Cfg.Ephemeral {
		say.Joining, say.Ephemeral = false, &Ephemeral{FeatureLevel: local.KnownFeatureLevel}
	}
	peer, err := f.Dial.Say(ctx, addr, say)
	switch {
	case errors.Is(err, transport.ErrRemoved) && f.Cfg.Removed != nil:
		f.Cfg.Removed()
		return false, fmt.Errorf("%w by %s: %w: node %s was removed from that cluster: move its configuration and its data directory aside, "+
			"and run flotilla join with another --node-id", errRefused, addr, local.ErrIdentity, f.Identity.NodeID)
	case errors.Is(err, transport.ErrRemoved):
		return false, fmt.Errorf("%w by %s: %w: node %s was removed from that cluster and its ID cannot be reused: start with a different --node-id", errRefused, addr, local.ErrIdentity, f.Identity.NodeID)
	case err != nil:
		return false, err
	case peer.Self.ID == f.Identity.NodeID && !peer.Formed:
		return false, nil // that was this node
	case peer.Self.ID == f.Identity.NodeID:
		return false, fmt.Errorf("%w: %w: %s is already node %s of cluster %s: start with a different --node-id", errRefused, local.ErrIdentity, addr, f.Identity.NodeID, peer.Agreed.Cluster())
	case peer.Refused != "":
		return false, fmt.Errorf("%w by %s: %w: %s", errRefused, addr, local.ErrIdentity, peer.Refused)
	case peer.Wait != "":
		return false, errors.New(peer.Wait)
	case !peer.Admitted || peer.Agreed == nil || peer.Agreed.ClusterID == "":
		return false, fmt.Errorf("%s is not in a cluster yet, or its cluster has no quorum", addr)
	}
	members := slices.DeleteFunc(peer.Agreed.Members, func(m Member) bool { return m.ID == f.Identity.NodeID })
	f.Identity.Agreed = &Agreement{ClusterID: peer.Agreed.ClusterID, Members: append(members, f.Self)}
	f.Identity.Formed, f.Identity.Joined = true, true
	return true, f.Identity.Save(f.Cfg.DataDir)
}
