// Package lag measures how far the readers of streams are behind, for the admin API, the metrics and an alarm.
// cluster/internal/group/stream/DESIGN.md has its design decisions.
//
//   - readers.go, group.go: find the readers in a shard or on this node.
//   - measure.go: requests their lag from the leaders of the partitions.
//   - service.go: collects the readers of one stream from the whole cluster.
//   - sample.go, metrics.go: the periodic sample, its alarm and its gauges.
//
// The package changes no state, and must not depend on the gateway or the admin API.
//
// [Start] starts one goroutine, which samples until the node stops. There are no locks: each sample is published as an
// immutable value.
package lag
