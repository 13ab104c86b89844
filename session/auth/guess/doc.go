// Package guess throttles brute-force password attempts on one node, without locking any user out.
//
// A [Guard] caches the results of password verifications as HMACs, under a key that never leaves the process.
// Each HMAC covers the stored hash, so changing a password invalidates its cached results. A wrong password
// that was not tried before counts as a guess. A login that times out while it waits for a CPU also counts as
// a guess, but only against its user name.
//
//   - Each user name has one verification at a time. After 10 guesses in a minute, each further guess pauses
//     verifications for that name for one second. The address with the fewest guesses for the name goes next.
//   - Within each tenant, all addresses with 100 guesses in a minute share one CPU.
//   - A correct password skips the queue, but only from an address that has sent it before. Otherwise an
//     attacker would not need to wait for results: any password that did not succeed immediately would be
//     wrong.
//
// A Guard also issues a [Proof] for each correct password, and accepts proofs from other nodes. A proof saves
// the verification, but does not skip the queue.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
//
// # Out of scope
//
// The package knows nothing about users, hash formats, MQTT, or how proofs reach other nodes. It decides only
// whether a password is correct, never whether a user may log in.
//
// # Goroutines and locks
//
// It has no goroutines, only timers that expire within a second. Guard.mu is never held together with another
// lock. A login acquires, in this order: the turn of its user name, its tenant's slot for suspected
// addresses, one of its tenant's slots, and a CPU.
package guess
