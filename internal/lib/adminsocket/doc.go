// Package adminsocket is the Unix socket in a node's data directory, on which root and the node's own user reach the
// admin API without a key.
//
// The kernel names the user of each connection, so access does not depend on the permissions of the directory. The
// package listens only on Linux. It knows nothing of HTTP, and has no goroutines and no locks.
package adminsocket

// Name is the name of the socket in a data directory.
const Name = "admin.sock"
