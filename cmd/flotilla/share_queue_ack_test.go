package main

import "testing"

func TestSetAndApplyTurnOnExplicitAnswers(t *testing.T) {
	n := startManifestNode(newFixture(t))
	const before = "queues: [{name: a, filter: a}, {name: b, filter: b}]"
	const after = "queues: [{name: a, filter: a, explicit_ack: true}, {name: b, filter: b, explicit_ack: true}]"
	n.expect(before, "apply -f - --yes", exitOK)
	n.expect("", "queue set a --ack sometimes", exitUsage, "--ack must be")
	n.expect("", "queue set a --ack explicit", exitOK)
	n.expect(after, "apply -f - --yes", exitOK, "update queue/b", "changes: 1 applied")
	n.expect(after, "apply -f -", exitOK, "changes: 0 applied")
	n.expect(before, "apply -f - --yes", exitUsage, "cannot be turned off")
}
