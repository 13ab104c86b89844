package local

// FeatureRelayAll lets the shard of a topic relay all its retained messages, including wills and those with QoS 0.
const FeatureRelayAll = 19

// FeatureWeakEntries is the level from which a session queue takes a relayed QoS 0 message as a weak entry.
const FeatureWeakEntries = 26
