package wire

// The requests of Kafka consumer groups.
const (
	// AskKafkaCoordinator carries a member's request to the coordinator of its group. Package kafka encodes both ways.
	AskKafkaCoordinator byte = 248
	// AskKafkaGroups has a shard and a group, or else an owner. The reply has the group's cursors or the owner's groups.
	AskKafkaGroups byte = 249
)
