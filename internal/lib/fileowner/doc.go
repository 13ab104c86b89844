// Package fileowner keeps the files of a data directory with the node's user when root works in it.
//
// It must not depend on the content of the files. It has no goroutines and no locks.
package fileowner
