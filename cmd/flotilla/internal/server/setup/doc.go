// Package setup prepares a server for flotilla init and flotilla join: it chooses the defaults, stores the
// certificates, and writes the configuration.
//
// The configuration file is written last. Until then every step can be repeated, and afterwards nothing is changed. The
// package starts no node, and has no goroutines and no locks.
package setup
