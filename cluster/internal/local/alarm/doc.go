// Package alarm holds the active alarms of a node. The list of alarms, the health of the cluster, the metric
// flotilla_alarm_active, the events and the debug bundle all read it, so they cannot disagree.
//
//   - names.go: every alarm, and its effect on the health of the cluster.
//   - registry.go: the active alarms, and their events.
//
// The package that measures a condition decides when it begins and ends, and calls [Registry.Set]. To add an alarm,
// add a row to the table in names.go, and one to docs/troubleshooting.md.
//
// No alarm makes a node unready. A shared service that fails would otherwise take all nodes out of the load balancer.
//
// # Goroutines and locks
//
// The package starts no goroutine. Writers hold a lock while they log, which keeps the events in order. Readers take none.
package alarm
