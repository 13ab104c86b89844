// Package broker implements the mqtt and cluster targets, for bridging, republishing and delayed publishing.
//
// It must not depend on retry logic. Delayed publishing uses up to delayWorkers goroutines, which Store waits
// for. The package has no locks.
package broker
