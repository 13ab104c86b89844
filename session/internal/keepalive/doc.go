// Package keepalive finds silent connections with one timer wheel, whose goroutine runs only while it has entries.
package keepalive
