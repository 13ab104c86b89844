package local

// FeatureShardTime lets a restore continue the clocks of the backup's shards, and stops the clock of every shard
// while the control group has no quorum.
const FeatureShardTime = 19
