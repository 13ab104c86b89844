// Package auth authenticates clients against users files and the users stored in the cluster. It supports the
// password in CONNECT, and SCRAM-SHA-256 (RFC 5802, RFC 7677) as an MQTT 5 authentication method.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
//
// # The users file
//
// The file has one user per line. Empty lines and lines that start with # are ignored.
//
//	name:SCRAM-SHA-256$<iterations>:<salt>$<StoredKey>:<ServerKey>
//
// The salt and keys are in base64. The file contains no passwords, and nothing that a client could present
// instead of one. [Line] generates a line. The parser accepts the encodings and line endings that editors
// produce, and splits users that were joined on one line.
//
// SCRAM clients normalize the password with SASLprep, and so does [Line]. A password in CONNECT is tried in
// both forms, because older versions derived verifiers without normalizing.
//
// A [File] loads completely or not at all: one invalid line causes an error with its line number. If
// [File.Reload] fails, the previous users stay in effect. The same applies if the file has become empty,
// which is usually an accident. [Chain] tries several backends in order, and decides whether anonymous
// clients are allowed. Both types implement session.Authenticator and session.EnhancedAuth.
//
// An unknown user takes the same time and gets the same response as a wrong password. The password is checked
// against a dummy verifier, whose salt is the same on every attempt.
//
// # Users stored in the cluster
//
// [Builtin] looks up users in a [Directory]. Their password hashes are either verifiers as above, or
// mosquitto and EMQX hashes that [ImportWith] has read. The first login with a password replaces an imported hash
// with a verifier.
//
// [Tenants] also logs in the user that a transport has established (session.Proven). It asks only the
// cluster's users, and ties the login to the pre-shared key of the connection.
//
// # Out of scope
//
// The package knows nothing about connections, sessions or other nodes. It imports session for the interfaces
// that it implements; session does not import it.
//
// # Goroutines and locks
//
// It has none. A File's users are replaced as a whole through an atomic pointer. Package guess limits the
// concurrent password verifications of a Chain, caches their results and throttles failed logins.
package auth
