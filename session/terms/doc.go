// Package terms has the user properties by which a member of a share and the broker agree on more than MQTT
// says: ids of messages, a queue that outlives its members, and a strategy. docs/clients.md describes them.
//
// It knows nothing of connections or of the cluster. It has no goroutines and no locks.
package terms
