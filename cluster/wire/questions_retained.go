package wire

// AskRetainedProbe has a shard, a tenant and a counted list of filters. The reply has the shard's horizon, and for
// each filter whether a retained message may match it. It needs local.FeatureRetainedProbe.
const AskRetainedProbe byte = 117
