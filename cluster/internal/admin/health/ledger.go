package health

import (
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func collectLedger(gauge func(name string, v float64, labels ...string), shard string, l state.Ledger) {
	for item, n := range map[string]uint64{
		"entered": l.Entered, "transferred_in": l.TransferredIn, "transferred_out": l.TransferredOut,
		"completed": l.Completed, "queued": l.Queued,
	} {
		gauge("ledger_messages", float64(n), shard, item)
	}
	for reason, n := range map[string]uint64{
		local.DropExpired: l.Dropped.Expired, local.DropInboxFull: l.Dropped.InboxFull, local.DropTooLarge: l.Dropped.TooLarge,
		local.DropSessionEnded: l.Dropped.SessionEnded, local.DropShareUncertain: l.Dropped.ShareUncertain,
	} {
		gauge("ledger_dropped_messages", float64(n), shard, reason)
	}
	partial := 0.0
	if l.Partial {
		partial = 1
	}
	gauge("ledger_partial", partial, shard)
}
