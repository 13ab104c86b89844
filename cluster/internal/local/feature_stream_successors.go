package local

// FeatureStreamSuccessors lets a restored stream keep the ID of its original, and a consumer group move on to a new stream
// with its jobs. An older replica would let readers skip messages, and would drop those jobs. It also lets a new stream
// take its first position from all shards, and a copy get new positions.
const FeatureStreamSuccessors = 26
