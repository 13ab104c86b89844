// Command flotilla-connect moves messages between a Flotilla cluster and databases, webhooks, Kafka, files
// and other brokers. docs/connect.md is its manual, and DESIGN.md has its choices.
//
// This package owns flags, signals, output and exit codes. It must not know how a message travels: package
// service puts connectors together. It has no goroutines and no locks of its own.
package main
