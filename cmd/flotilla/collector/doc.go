// Package collector lets the garbage collector run less often in a storm of connects.
//
// In such a storm the heap grows by what stays, so a collection frees little. Each one takes the processors
// from the connected clients for 100 ms or more. So each new connection brings some room for the heap, until
// the storm is over.
//
// It knows nothing of the node but the number of its connections. [Pace] has one goroutine, and no locks.
package collector
