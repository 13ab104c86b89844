// Command outage measures how long MQTT clients wait when nodes of a cluster fail. It uses only MQTT 3.1.1, so
// the same measurement works with any broker.
//
//	outage -pid PID [-freeze] [-wait 30s] [-observe 7s] [-drain 35s] VICTIM SURVIVOR...
//
// connects clients to the broker URLs, sends SIGKILL or SIGSTOP to the process of VICTIM, and prints a JSON
// object with the times that clients waited. The caller cleans up the process.
//
// # What it must not know
//
// Admin APIs, and how brokers are started. It only chooses client ids that cover Flotilla's default shards.
//
// # Goroutines
//
// One for each client, besides those of package mqttc. The measurement joins them. The only lock is stream.mu.
package main
