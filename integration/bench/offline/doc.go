// Command offline measures what offline sessions and stalled readers cost a cluster on this Linux machine.
//
//	offline -pids PID,... -urls URL,... [FLAG...] backlog|connected|broadcast|spread|stalled
//
// It prints each result as soon as it is known, as a line with a title, a tab and a number. It exits with 1 if a
// message is refused, lost or out of order. It waits for a slow broker indefinitely, so the caller sets the time
// limit. ../../../internal/bench/DESIGN.md describes the method.
//
// # What it must not know
//
// Admin APIs, and how brokers are started. It only chooses client IDs that cover Flotilla's default shards.
//
// # Goroutines
//
// One for each device that is connecting and one for the unrelated publisher, besides those of packages bench
// and mqttc. The function that starts them joins them. The only lock is probe.mu.
package main
