package local

// FeatureKafka is the level at which every gateway can coordinate Kafka consumer groups.
const FeatureKafka = 25
