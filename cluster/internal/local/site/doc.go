// Package site judges a cluster with two sites by what its nodes report of their replicas. It needs no quorum and does
// no I/O. Package member collects the reports, and package control acts on them.
//
//   - survey.go: whether the cluster has a quorum, and whether a site can be promoted.
//   - status.go: the same for operators.
//
// internal/lib/quorum/DESIGN.md describes the protocol.
package site
