package form

import (
	"context"
	"errors"
	"slices"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// findsSurvivor reports whether a node at an address of bootstrap_guard is already in a cluster, and then adds
// those addresses to the seeds. It asks only when the nodes in seen are about to bootstrap. A failed lookup
// postpones the bootstrap.
func (f *Formation) findsSurvivor(ctx context.Context, seen map[string]Hello) bool {
	if len(f.Cfg.BootstrapGuard) == 0 || f.Identity.Agreed != nil || len(seen)+1 < f.Cfg.BootstrapExpect ||
		f.refuseFormed(seen) != nil {
		return false
	}
	guard := f.Seeds.lookupNames(ctx, f.Cfg.BootstrapGuard)
	f.candidates.partial = f.candidates.partial || guard.partial
	for _, addr := range guard.Addrs {
		if slices.Contains(f.candidates.Addrs, addr) {
			continue
		}
		if peer, err := f.ask(ctx, addr, ""); peer.Formed || errors.Is(err, transport.ErrRemoved) {
			f.Log.Warn("not bootstrapping, because a node in bootstrap_guard is already in a cluster",
				zap.String("event", "node.joining"), zap.String("addr", addr))
			f.Seeds.join = slices.Concat(f.Seeds.join, f.Cfg.BootstrapGuard)
			return true
		}
	}
	return false
}
