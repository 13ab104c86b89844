package local

// FeatureCurrentView is the level from which lease grants and the settings of shards name the index of the control
// group's view, and a change of settings waits for the shards.
const FeatureCurrentView = 26
