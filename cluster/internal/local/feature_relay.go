package local

// FeatureRelayAll lets the shard of a topic relay all its retained messages, including wills and those with QoS 0.
const FeatureRelayAll = 19
