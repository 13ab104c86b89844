package local

// FeatureAckProgress lets a connection tell its shard that a worker acknowledges messages that bypass its session queue.
const FeatureAckProgress = 25
