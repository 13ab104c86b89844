package local

// FeatureRelayAll lets the shard of a topic relay all its retained messages, including wills and those with QoS 0.
const FeatureRelayAll = 19

// FeatureDirectQoS0 lets a relayed QoS 0 message bypass the session queues. An older replica would queue it.
const FeatureDirectQoS0 = 25
