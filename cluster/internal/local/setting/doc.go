// Package setting defines the cluster-wide settings. One table lists them with their limits. Its functions
// parse, format and encode values, and return the value in effect for a view of the control group.
//
// # What it must not know
//
// Running nodes. The package changes nothing: the control group's leader commits a change after Judge has
// validated it.
//
// # Goroutines and lock order
//
// The package has no goroutines or locks. Its functions depend only on their arguments.
package setting
