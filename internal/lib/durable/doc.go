// Package durable writes files so that they survive a power failure.
//
// Syncing a file is not enough, because its directory entry must be synced separately. Each function returns
// only after both have reached the disk. Logs and databases, which write continuously, do their own syncing.
//
// The package imports no other Flotilla package and has no goroutines.
package durable
