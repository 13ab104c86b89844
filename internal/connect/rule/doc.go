// Package rule evaluates the expr expressions in a connector file.
//
// A Value is a constant, an expression, or a map or list of values. A Condition is the value of the key
// "where". Both are compiled when the YAML is decoded, and evaluated against the Input of one message.
// Expressions have no access to the clock, random numbers or I/O, and their cost is bounded, so a redelivered
// message produces the same result.
//
// The package must not depend on sources or targets. It has no goroutines, and values are immutable. Only a
// Decoder has state: the Sparkplug birth certificates.
package rule
