package local

// FeaturePartialRestore lets an import bring back a tenant, its streams and its queues from a backup. An older replica
// would ignore those fields of the commands.
const FeaturePartialRestore = 25
