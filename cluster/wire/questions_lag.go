package wire

// The RPCs that measure the readers of streams. An older node refuses them, and the lag is then unknown.
// cluster/internal/lag has the formats.
const (
	AskStreamReaders byte = 225 // a stream, perhaps a shard: the worst readers in that shard, or on the node
	AskStreamLag     byte = 226 // a partition, positions: the lag of each
	AskGroupProgress byte = 227 // a partition of a consumer group: its positions and its queue
)
