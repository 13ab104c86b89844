// Package wire defines the encoding and the request numbers of node-to-node RPC. It writes and reads frame
// bodies, which are flat sequences of numbers, strings and session references, and dispatches each request
// (called a question in the code) to its handler.
//
// The meaning of a body is up to the package that sends the request, and package peer transports the frames.
//
// The package has no goroutines and no locks. Questions is populated before the node has a peer, and is
// read-only afterwards.
package wire
