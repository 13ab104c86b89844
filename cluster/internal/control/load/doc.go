// Package load measures how busy a node and its shards are, and derives advice on the size of the cluster.
//
//   - meter.go: samples the process and every local replica, and keeps one minute of samples.
//   - shard.go, window.go: the load of one shard, its hot slot, and whether to split it.
//   - alarm.go, metrics.go: the alarm shard_hot, and the gauges that autoscalers read.
//   - capacity.go, advice.go: the load of the whole cluster, and the advised numbers of nodes and shards.
//
// The message path pays one atomic addition per batch of entries and one decrement per changed record. Every
// replica measures, not only the leader: all replicas apply the same commands, so a new leader already knows
// for how long its shard has been busy.
//
// # What it must not know
//
// HTTP, and how a shard is split. The package decides nothing; it only reports.
//
// # Goroutines
//
// [Meter.Run] samples until the node stops. [Meter.Capacity] starts one goroutine per node and joins them.
//
// # Lock order
//
// The package has no locks. Run publishes each sample as an immutable value.
package load
