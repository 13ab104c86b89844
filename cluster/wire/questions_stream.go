package wire

// The RPCs that read streams on the leader of a shard. They need feature level 17. cluster/internal/stream has the
// formats.
const (
	AskStreamFind byte = 244 // a partition, perhaps a time: its description, and the position of that time
	AskStreamRead byte = 245 // a partition, a position: a page of messages
	AskStreamWait byte = 246 // a partition, its known end: its end, once that differs
	AskStreamList byte = 247 // a tenant, a key: the descriptions of the next partitions

	AskStreamHistory byte = 243 // a home: what the shard knows of earlier streams with its name; from feature level 26
)
