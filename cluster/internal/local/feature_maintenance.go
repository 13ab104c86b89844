package local

// FeatureMaintenance lets a node take the turn for maintenance. An older control leader would never end that turn, and
// an older node would call another one safe to stop.
const FeatureMaintenance = 25
