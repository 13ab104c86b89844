package wire

// The RPCs that rank clients, sessions and topics. Older versions answer them with an error.
const (
	AskSelectClients  byte = 150 // a selection: the first clients of a node that match it
	AskSelectSessions byte = 151 // a shard, a selection: the first sessions that match it
	AskTop            byte = 152 // a tenant: the noisy clients, busy topics and slow consumers of a node

	AskMatchSessions byte = 153 // as AskSelectSessions, with a selector that an older version would ignore
	AskPlanRemoval   byte = 154 // a shard, a selector, a position: the next offline sessions that match
)
