// Package auth decides who a client is, from files and from the users of the cluster: passwords of CONNECT,
// and SCRAM-SHA-256 (RFC 5802, RFC 7677) as an authentication method of MQTT 5.
//
// # The users file
//
// One user per line; empty lines and lines that start with # are comments:
//
//	name:SCRAM-SHA-256$<iterations>:<salt>$<StoredKey>:<ServerKey>
//
// Salt and keys are in base64. The file holds no password and nothing that a
// client could present instead of one. [Line] makes such a line. The file is read
// as editors save it; users that stand in one line are taken apart.
//
// Clients with SCRAM compute with a prepared form of the password (SASLprep), and
// so does [Line]. With a password in CONNECT, both forms are tried: versions
// without preparation made verifiers of what was typed.
//
// A [File] is complete or an error: one bad line refuses the whole file, with
// its number, and a [File.Reload] that fails leaves the users as they were. So does
// a file that has become empty: it is more often an accident than an order.
// [Chain] asks several backends in order and has the rule for clients without
// credentials. Both serve session.Authenticator and session.EnhancedAuth.
//
// A name that is unknown costs and looks the same as a wrong password: the
// computation is made with a verifier that nobody fits, whose salt does not
// change from one attempt to the next.
//
// # Users of the cluster
//
// [Builtin] finds users in a [Directory]. Their hashes are verifiers as above, or those of mosquitto and EMQX
// that [Import] has read. The first login with a password replaces a foreign hash by a verifier.
//
// # What it must not know
//
// Connections, sessions, other nodes. It imports session for the interfaces that
// it serves, and nothing of session imports it.
//
// # Goroutines and locks
//
// None of its own. A File is replaced as a whole behind an atomic pointer. Package guess bounds the
// password computations of a Chain, remembers their verdicts and slows guesses.
package auth
