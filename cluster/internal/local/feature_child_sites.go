package local

// FeatureChildSites is the level from which the new group of a split has its sites in its first log entry.
const FeatureChildSites = 25
