// Package admission decides when a node starts the work that its clients offer, so that overload makes clients
// wait and never makes admitted work time out. DESIGN.md gives the reasons for its rules.
//
//   - window.go: the work in flight of one class, and the clients that wait for it.
//   - queue.go: which waiting client is next.
//   - controller.go: the classes, and how their windows follow the measured delay.
//   - delay.go: the part of a commit's latency that is spent in queues.
//   - shedding.go: clients that give up.
//
// The package knows nothing about MQTT, Raft or other nodes. Package session acquires the tickets, and package
// cluster/internal/gateway/overload supplies the measurements.
//
// # Goroutines and locks
//
// It has no goroutines. Each window has a lock, under which no other is acquired.
package admission
