// Package impact describes what a destructive command deletes and keeps, with current counts from the admin API.
// The command line prints the description before it asks for confirmation. The dashboard's equivalent is
// api/ui/page/impact.js.
//
// No function changes the cluster or returns an error: a count that cannot be read is "unknown", so that a
// command stays usable during an outage. The package must not depend on the server. It has no goroutines and
// no locks.
package impact
