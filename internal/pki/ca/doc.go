// Package ca is the certificate authority (CA) for the nodes of a cluster. It issues node certificates only.
//
// The CA generates the cluster ID. Its certificate contains that ID, and name constraints restrict it to
// names in that cluster. The CA therefore cannot be mistaken for that of another cluster, and cannot sign for
// a web server. The initial members take the cluster ID from their certificates.
//
// A node certificate identifies the cluster, the role and the node in the two names that package transport
// requires (transport/certificate.go). It is valid for both client and server authentication, because nodes
// dial each other. The public key may come from a certificate signing request; all other fields of the
// request are ignored.
//
// The package knows nothing about the network or the membership: whoever holds the CA key decides who gets a
// certificate. It has no goroutines and no locks, and an [Authority] is immutable.
package ca
