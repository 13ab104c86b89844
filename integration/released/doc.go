// Package released tests backward compatibility with released versions: their data must open, and their
// interfaces must keep working.
//
// testdata/v1 holds the data directories of three nodes and a backup, written by the first release. Every
// later version must open them without loss. testdata/v1/interface lists that release's commands, flags,
// routes, fields, metrics, events and configuration keys. A list may grow; the test reports each entry that
// is no longer supported.
//
// testdata/v3 also has the records that formats 2 and 3 added. The second release, 2a1f041, writes the same
// format, so testdata/2a1f041 has interface lists but no data.
//
// testdata/v4 has format 4, which a cluster writes at feature level 9. It adds payloads in parts, uploads
// that several session queues share, and an ACL rule for a group whose name is a path. It has no interface
// lists, because those belong to a release. The sample for the window field of an Ack command is in
// raftfsm/command/testdata/golden.
//
// testdata/v5 has format 5, which a cluster writes at feature level 11. It adds two generations of splits, a
// partitioned shared subscription, a route key, and ephemeral gateways, one of which the cluster has forgotten.
//
// testdata/v6 has format 6, which a cluster writes at feature level 12. It adds MQTT-SN sessions with topic IDs,
// a kept will and a sleep, a pre-shared key, and a predefined topic.
//
// testdata/v7 has format 7, which a cluster writes at feature level 13. It adds a session whose record is larger
// than a log entry, and which both splits have copied in fragments. The third release, 6dec7db, writes this
// format, and testdata/6dec7db has its interface lists.
//
// testdata/v8 has format 8, which a cluster writes at feature level 14. It adds the ledgers, a routed QoS 2 message
// that awaits its PUBREL, a claimed message of a shared subscription, and a cancelled will.
//
// testdata/v9 has format 9, which a cluster writes at feature level 15. One node began on 6dec7db, so the control
// log has a hold of the feature level and the command that ended it, and node.json has format 2.
//
// testdata/v10 has format 10, which a cluster writes at feature level 16. It adds blob files, and broadcast logs with
// expired entries, which both splits have copied.
//
// testdata/v11 has format 11, which a cluster writes at feature level 17. It adds a partitioned stream with a reader's
// cursor and IDs for deduplication, a delayed message, and a declared queue with a dead letter.
//
// testdata/v12 has format 12, which a cluster writes at feature level 18. It adds a session that gets one copy of a
// message for each Subscription Identifier. The fourth release, 709b90a, writes this format, and testdata/709b90a
// has its interface lists.
//
// testdata/v13 has format 13, which a cluster writes at feature level 19. It adds the fingerprint of a held QoS 2 packet
// ID, the recent connections of each shard, and a log in which a shard hands over a retained message.
//
// TestRollingUpgrade starts from each release, or with FLOTILLA_LATEST_RELEASE_ONLY=1 from the latest one.
//
// testdata/v14 has format 14, which a cluster writes at feature level 20. It adds a consumer group, a job that waits for
// its next attempt, a job in a worker's session, and a reader's cursor with its packet IDs.
//
// testdata/v15 has format 15, which a cluster writes at feature level 21. It adds the receipts of an import, and sessions
// that have no user yet and keep another broker's packet IDs.
//
// testdata/v16 has format 16, which a cluster writes at feature level 22. It holds only what that format adds: four
// nodes in two sites after a promotion and the other site's return, a changed number of replicas, and preferred zones
// for leaders. TestSitesSampleIsWritten writes it. The fifth release, 37c4339, writes this format, and
// testdata/37c4339 has its interface lists.
//
// testdata/v17 has format 17, which a cluster writes at feature level 25. It too holds only what its format adds: the
// message time after an outage with the nodes' clocks, retained messages with versions, a session's time offline, and a
// log with retained QoS 0 messages on both routes, and an unfinished disconnect.
// TestMessageTimeSampleIsWritten writes it, and TestRulesSampleIsWritten adds a backup with ACL rules for listeners and
// shared subscriptions. TestAnswersSampleIsWritten adds one with a paused queue that has explicit answers, the backlog of
// a key, a job that awaits its answer, and a dead letter with its worker. TestPositionsSampleIsWritten adds one with the
// name of a deleted stream, a successor whose positions have jumped, and the offsets of a Kafka consumer group.
//
// TestRollback checks the other direction: each release from 6dec7db on must read all that this version writes
// during a hold.
//
// Never regenerate these files. A version with a new format adds its own directory: build that version and
// run
//
//	FLOTILLA_BIN=/path/to/that/flotilla FLOTILLA_RELEASED=testdata/v7 go test -run '^TestWrite' ./integration/released
//
// For each released commit, testdata/COMMIT/go/api.txt lists the exported API of all importable packages (for
// 871af6d, of those that docs/go.md supports), and exceptions.txt lists the names that could not be kept, with the
// reason. To add a release, list it in releases, unpack its source and run
//
//	FLOTILLA_SOURCE=/path/to/source FLOTILLA_RELEASED=testdata/COMMIT/go go test -run TestWriteGoAPI ./integration/released
//
// Write its interface lists with TestWriteInterface in the unpacked source, because the events are read from there.
// Give it a row in TestRollback.
//
// testdata/embedder is a program written for the first release. Do not change it to make a test pass.
//
// The tests use the program only from outside, as its users do.
package released
