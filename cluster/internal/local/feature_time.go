package local

// FeatureShardTime lets a restore continue the clocks of the backup's shards, and stops the clock of every shard
// while the control group has no quorum.
const FeatureShardTime = 19

// FeatureMessageTime lets the entries of a shard carry a message time, so that message expiry counts outages.
const FeatureMessageTime = 25
