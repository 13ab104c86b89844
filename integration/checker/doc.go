// Package checker records what clients sent and received, and verifies the broker's guarantees against that
// history.
//
// It defines the history (events on one monotonic clock, written as JSON lines) and the payload format that
// ties a delivery to its publish. It checks the invariants I1 to I10, I12 to I18, I30, I42 to I51, I54 to I56
// and I58 to I60. A violation names the invariant and prints the few events that demonstrate it.
// CheckRights checks I32, for histories in which permissions are revoked. If a history records what an operator has
// changed, the checker works out which values may have been in force, and excuses a drop, a refusal or an expiry only
// under such a value.
//
// The rules excuse only what the tables of docs/reliability.md grant.
// Each exemption names its row, either as
// a constant of exemption.go, which the report counts, or in a comment. fault.go has the time limits.
//
// The package knows nothing about MQTT libraries, processes or the network; the suites translate client
// activity into events. It starts no goroutines: Recorder.Watch runs on the caller's. Recorder.mu is its only
// lock.
package checker
