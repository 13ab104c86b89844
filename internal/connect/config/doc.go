// Package config loads and validates connect.yaml, the connector files and the secrets that they refer to.
//
// Load returns either the complete, immutable configuration or an error that names the file. Released keys
// must keep working; testdata/keys.txt lists them.
//
// The package must not depend on the clients of any target. It has no goroutines and no locks.
//
// The comment of a field with a YAML key is that key's description in docs/reference/connectors.md.
package config
