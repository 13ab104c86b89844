// Package habit implements "flotilla bench habit", which gives any MQTT broker a fixed amount of everyday work.
//
// A habit is one way in which devices and applications use a broker. It first connects and subscribes its
// clients, and then does the work that is measured. Each habit of a run has a scene, which holds its clients and
// counters, and prefixes all its client IDs and topics. The prefix is part of the first topic level, so that a
// filter keeps the depth that it has in a real deployment.
//
// Every delivery has a number. A ledger records whether the broker owes it and whether it has arrived, so a
// duplicate cannot make up for a loss. Clients do not reconnect after a drop.
//
// The package must not depend on the broker's packages or on the command line.
//
// # Goroutines
//
// Besides those of the connections, each active device, each bystander and each reply in flight has a goroutine.
// Run joins all of them.
//
// # Lock order
//
// scene.mu is the only lock.
package habit
