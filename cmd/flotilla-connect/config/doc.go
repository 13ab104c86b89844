// Package config reads connect.yaml and the files of connectors: their keys, defaults, checks and secrets.
//
// Load returns all of it or an error that names the file. What it returns is never changed again. The keys
// are a contract with users: testdata/keys.txt holds them.
//
// It must not know how a target is reached. It has no goroutines and no locks.
package config
