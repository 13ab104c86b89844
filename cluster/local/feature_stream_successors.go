package local

// FeatureStreamSuccessors lets a restored stream keep the ID of its original, and a consumer group move on to a new stream
// with its jobs. An older replica would let readers skip messages, and would drop those jobs.
const FeatureStreamSuccessors = 26
