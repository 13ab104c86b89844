// Package collector makes the garbage collector keep less garbage while a node allocates slowly.
//
// By default, Go lets the heap grow to twice its live size. A node with many quiet clients has a large live heap
// and allocates little, so it can save most of that memory for little CPU time.
//
// The package knows nothing of the node but the number of its connections. [Pace] has one goroutine, and no locks.
package collector
