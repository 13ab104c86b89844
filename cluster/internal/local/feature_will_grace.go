package local

// FeatureWillGrace lets commands carry mqtt.will_grace. An older replica would publish the will at once.
const FeatureWillGrace = 25
