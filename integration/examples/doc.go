// Package examples tests the programs in the top-level folder examples. It runs them unchanged against real nodes,
// and checks what they print. One goroutine per program waits for its exit.
package examples
