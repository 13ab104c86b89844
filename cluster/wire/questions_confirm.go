package wire

// The requests with which a node confirms the state of another. A node before feature level 14 returns an error.
const (
	AskKeysCurrent byte = 190 // empty: responds when the node has applied all committed changes of API keys
	AskMayRoute    byte = 192 // empty: fails unless the node holds its routing lease
)

// AskControlContact is empty. The response is a uvarint: the milliseconds since the node's last contact with a quorum
// of the control group. It needs feature level 19.
const AskControlContact byte = 193

// AskClocks is empty. The response has three uvarints: a random ID of the process, its uptime in ms, and its wall
// clock in unix ms. It needs feature level 25.
const AskClocks byte = 197
