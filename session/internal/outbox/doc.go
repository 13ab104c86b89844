// Package outbox is the send buffer of a client connection. It starts no goroutine and takes no lock.
package outbox
