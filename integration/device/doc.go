// Package device provides small MQTT clients for the suites, built on internal/protocol/mqttc.
//
// Device stores the messages that it receives. Raw is a plain socket that reads only on request. Bulk and
// Counter handle numbered messages. Witness is a pair of clients that detects whether a test affects
// unrelated clients.
//
// Each Witness has one goroutine in addition to those of its clients, and the test's cleanup stops them. No
// other lock is acquired while Device.mu is held.
package device
