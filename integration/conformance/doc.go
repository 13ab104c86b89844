// Package conformance tests the broker against the normative statements of MQTT 3.1.1 and 5.0.
//
// It contains the statements (statements/*.txt), TRACEABILITY.md (the tests that cover each statement, or the
// reason why none does), and tests that exchange raw packets with an in-process broker. The tests observe
// only the bytes on a connection.
//
// The tests use TCP. This command runs them over QUIC:
//
//	FLOTILLA_TRANSPORT=quic go test -count=1 ./integration/conformance
//
// # Linking a test to a statement
//
// A test in any package of the repository covers the statements in its name. TestXxx_v5_MQTT_3_1_2_24 covers
// v5:MQTT-3.1.2-24, and TestXxx_v5_MQTT_3_1_2_24_v311_MQTT_3_1_2_19_MQTT_3_1_2_20 covers three statements: a
// version prefix applies until the next one. Subtest names do not count. A test that begins with knownBug(t,
// "...") covers nothing, and the table says so.
//
//	make trace    # regenerates TRACEABILITY.md
//
// TestTraceabilityTableIsCurrent fails if the file is stale, if a test names a statement that does not exist,
// or if a statement that applies to servers has neither a test nor a reason, or has both.
//
// # Writing a test
//
// All tests run in parallel on one shared broker or one shared three-node cluster, so each test uses its own
// client IDs and topics:
//
//	func TestDupIsNotHandedOn_v5_MQTT_3_3_1_3(t *testing.T) {
//		t.Parallel()
//		sub, pub := connect(t, v5), connect(t, v5)       // CONNECT with a unique client ID, CONNACK 0x00
//		topic := sub.topic("a")                          // a topic that only this test uses
//		sub.subscribe(topic, 1)                          // SUBSCRIBE, SUBACK
//		pub.send("3A [(", topic, ") 0001 [] 'x']")       // bytes, in the notation of mqtttest.Wire
//		expect[*mqtt.Puback](pub)                        // the next packet must have this type
//		if m := expect[*mqtt.Publish](sub); m.Dup {
//			t.Error("DUP came through")
//		}
//	}
//
// The helpers are:
//
//   - connect takes options, as in connect(t, v311, as("id"), func(c *mqtt.Connect) { c.CleanStart = false
//     }). The option on(n) selects another broker. dial only opens the connection, and handshake sends any
//     CONNECT and returns the CONNACK.
//   - put sends an encoded packet and send sends arbitrary bytes. publish and subscribe perform the whole
//     exchange.
//   - expect returns the next packet. expectDisconnect expects the given reason code and then the close.
//     expectEnd expects the close and ignores earlier packets. quiet uses a PINGREQ to show that nothing else
//     has arrived.
//   - broker(t) returns the shared broker, and trio(t) the nodes of the shared cluster. newBroker starts a
//     broker with its own configuration.
//
// A test that waits for a long timeout starts its own brokers inside clustertest.Simulate.
//
// TestMain stops the shared brokers. The package has no locks.
package conformance
