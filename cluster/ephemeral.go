package cluster

import (
	"fmt"
	"os"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// ErrForgotten ends an ephemeral gateway that is no longer a member. A new process can join again.
var ErrForgotten = local.ErrForgotten

// startEphemeral starts an ephemeral gateway with a new ID in a new directory.
func startEphemeral(cfg local.Config) (*Node, error) {
	proof, err := form.PrepareEphemeral(&cfg)
	if err != nil {
		return nil, err
	}
	n, err := start(cfg, proof)
	if err != nil {
		removeOwnDir(&cfg)
	}
	return n, err
}

// checkPermanent refuses the certificate or the directory of an ephemeral gateway for any other node.
func checkPermanent(cfg *local.Config, ident *form.Identity, proof transport.Proof) error {
	switch {
	case cfg.Ephemeral:
	case proof.Pool() != "":
		return fmt.Errorf("%w: %s is the certificate of pool %s, which is valid only with --role gateway --ephemeral",
			local.ErrConfig, cfg.ClusterTLSFiles.Cert, proof.Pool())
	case command.Ephemeral(ident.NodeID):
		return fmt.Errorf("%w: %s belonged to an ephemeral gateway and cannot be used again: choose another --data-dir",
			local.ErrIdentity, cfg.DataDir)
	}
	return nil
}

// removeOwnDir deletes the directory that this process created as an ephemeral gateway.
func removeOwnDir(cfg *local.Config) {
	if !cfg.Ephemeral {
		return
	}
	if err := os.RemoveAll(cfg.DataDir); err != nil {
		cfg.Logger.Warn("cannot delete the directory of this ephemeral gateway", zap.Error(err))
	}
}

// dropForgotten releases what this node holds for the ephemeral gateways that are no longer members. It sweeps
// instead of following changes, because a late reply or retry can bring an entry back.
func (n *Node) dropForgotten() {
	// Each check reads the newest view, so a gateway that joins during the sweep loses nothing.
	gone := func(id string) bool { return id != n.NodeID && n.Groups.View().Forgotten(id) }
	n.Peers.Links.Drop(gone)
	n.host.DropPeers(gone)
	n.Control.DropLeases(gone)
	n.Gateway.DropPeers(gone)
}
