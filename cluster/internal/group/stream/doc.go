// Package stream reads the streams of a cluster from any node, and wakes the readers that wait for more messages.
// It proposes nothing, and must not depend on the gateway or the admin API.
//
// Each partition that has readers on this node has one goroutine, which follows the end of the partition on its
// leader. It stops a few seconds after the last reader has left. The only lock is Reader.mu.
package stream
