// Package bytesize parses sizes such as 512KiB, so that the configuration file and the cluster settings accept
// the same syntax. It imports nothing else from this module, and has no goroutines or locks.
package bytesize
