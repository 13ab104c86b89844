// Package message defines the message that passes through a connector: an MQTT publish with its id, timestamp
// and publisher.
//
// It must not depend on sources, rules or targets. It has no goroutines and no locks.
package message
