package wire

// AskTrace starts, renews or ends a live trace on a node, and returns the records that the node has collected.
// The request and the reply are JSON, see package cluster/internal/trace.
const AskTrace byte = 145
