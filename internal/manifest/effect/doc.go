// Package effect predicts what requests to the admin API would do: which messages they delete or skip, which
// subscriptions they end, and who gains or loses access. A node serves Predict as POST /effects. Dry runs, prompts,
// apply and the dashboard show that response, and predict nothing themselves. routes.go lists every route that changes
// something.
//
// # What it must not know
//
// A node's internals. It reads the cluster through an API client, so a caller learns only what its role and its tenant
// let it read.
//
// # Goroutines and lock order
//
// The package has no goroutines or locks.
package effect
