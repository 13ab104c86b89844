package local

// FeatureRetainedProbe lets a node without a replica ask which filters match no retained message of a shard.
const FeatureRetainedProbe = 25
