// Package guess slows the guessing of passwords on one node, and locks nobody out.
//
// A [Guard] remembers its verdicts as HMACs under a key that never leaves the process. Each covers the stored
// hash, so no verdict outlives a change of the password. A wrong password that is new is a guess. For
// its name, so is a login that runs out of time before it gets a processor.
//
//   - A name has one check at a time. After 10 guesses in a minute, each guess is followed by a second
//     without checks. The address with the fewest guesses at the name goes next.
//   - An address with 100 guesses in a minute shares one processor with all others like it, in each tenant.
//   - A right password skips the line, but only from an address from which it was right before. Otherwise a
//     guesser would not need to wait for any verdict: each password that does not pass at once is wrong.
//
// A Guard also offers a [Proof] of each right password, and believes those of other nodes. A proof spares the
// computation, and no line.
//
// # What it must not know
//
// Users, the forms of hashes, MQTT, how proofs travel. It never decides that a user may log in, only that a
// password fits.
//
// # Goroutines and locks
//
// It has timers, which end within a second, and no goroutines. Guard.mu is taken alone. A login takes the
// turn of its name, then the place of its tenant's suspects, then a place of its tenant, then a processor.
package guess
