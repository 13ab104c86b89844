// Package clustertest starts nodes in the process of a test, connects clients to them and waits for their
// states. The external tests of each room of a node use it. With -short, a test that starts a node is
// skipped.
package clustertest
