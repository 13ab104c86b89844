package wire

// The requests of a session takeover. They need local.FeatureGuarantees.
const (
	// AskHandOver has a connection, for how many milliseconds the takeover has waited, and the new connection's
	// node. The reply is empty if the sender must ask again. Otherwise it has a count and the connection's
	// uncommitted commands.
	// From feature level 25 the request ends with the connection's incarnation, and the reply with whether it has ended.
	AskHandOver byte = 210
	// AskClose has a connection that has lost its session. The reply means that it is closed, and so are
	// the client's older connections on that node.
	// It is empty unless their messages are still in flight, and then says whether a successor may go ahead.
	AskClose byte = 211
	// AskRelay has a node, the number of AskHandOver or AskClose, and that request. The reply is that node's.
	AskRelay byte = 212
	// AskLapse has a node. The control leader replies whether its routing lease has expired, and whether it has
	// missed its renewals.
	AskLapse byte = 213
	// AskWills has a shard, a connection, an origin sequence and a timeout in milliseconds. The reply has the
	// sequence and the topic of each will of that client, up to that sequence, that is not routed in time.
	// From feature level 25 the request ends with true, and each will with whether the shard of its topic has it.
	AskWills byte = 214
)
