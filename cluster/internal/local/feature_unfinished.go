package local

// FeatureUnfinished lets a shard name a closed connection to its successors while its messages are in flight. An older
// replica would forget it.
const FeatureUnfinished = 25
