package local

// FeatureStateLimit lets a gateway tell a shard to refuse new persistent sessions and subscriptions. An older replica
// would create them.
const FeatureStateLimit = 25
