// Package backlog exports consumer lag as metrics: the size of a queue and the age of its oldest message, for
// shared subscriptions and the largest session queues. It also reports the dead letters of declared queues.
//
//   - sampler.go: samples the shards that this node leads, and derives the ages.
//   - ranking.go: selects the largest queues in bounded memory.
//   - collector.go, label.go: the metrics and their label values.
//   - past.go, service.go: one day of the samples of shared subscriptions, and their sum over all nodes.
//   - dead_status.go, dead_events.go: dead letters in the cluster's status, and their events.
//   - lossy_status.go: the queues whose options can lose jobs, in the cluster's status.
//
// A sample visits every session. An index by size would avoid that, but every replica would have to update it for
// each message. A scrape only reads the latest sample, and skips the shards that have since been split or have
// changed their leader.
//
// # What it must not know
//
// HTTP and client connections. The package changes no state.
//
// # Goroutines
//
// [Start] starts one, which samples until the node stops. [Service.History] starts one per node and joins them.
//
// # Lock order
//
// The only lock, that of the past, is a leaf. Each sample is published as an immutable value.
package backlog
