// Package reconnect implements "flotilla bench reconnect", which connects a fleet of simulated devices to any
// MQTT broker and measures how the fleet converges, at first and after faults or overload.
//
// A device connects with a persistent session and the retained will "offline" on status/ID. It subscribes to
// cmd/ID/# and fleet/cmd and retains "online", after which it is ready and publishes to telemetry/ID on a
// timer. Everything uses QoS 1. After a failure the device retries on another address. Workers consume the
// telemetry through one shared subscription.
//
// The devices are divided into groups, one per process. Run polls the groups for their observations and
// collects them in a history, from which it computes the report. The history grows by about 50 bytes per
// acknowledged message, and twice that with a load. Nothing is dropped from it, because the loss check needs
// every message.
//
// The package must not depend on the broker's packages or on the command line.
//
// # Goroutines
//
// Each device and each worker has one goroutine besides those of its connection. Each group has one that
// sends the telemetry of all its devices. Run joins all of them and waits for its child processes.
//
// # Lock order
//
// device.mu, group.mu and workers.mu are never held together.
package reconnect
