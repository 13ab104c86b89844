package local

// FeatureAnswers lets queues have explicit answers, an order key and a dead-letter queue, and lets operators pause them.
// An older replica would ignore those options, and does not know the commands.
const FeatureAnswers = 25
