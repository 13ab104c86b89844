// Package sso signs the command line in at an OpenID Connect provider with the device flow (RFC 8628), and keeps
// the tokens in a file.
//
// It never verifies a token, which is the node's job, and knows nothing about flags or exit codes. Its errors quote
// what the provider has said. It has no goroutines. Its only lock is a file lock, which a process holds while it
// changes the file, including the request that renews a token.
package sso
