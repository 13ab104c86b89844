package local

// FeatureConnectOrder lets a shard remember when its recent connections were opened, so that a late CONNECT does
// not replace a newer one.
const FeatureConnectOrder = 19
