// Package broker has the targets mqtt and cluster: bridges, republishing and delays.
//
// It must not know retries. A delay runs up to delayWorkers goroutines, which Store joins. It has no locks.
package broker
