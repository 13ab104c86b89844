package wire

// AskTrace starts, renews or ends a live trace on a node, and returns the records that the node has collected.
// The request and the reply are JSON, see package cluster/internal/trace.
const AskTrace byte = 145

// AskWatch is AskTrace for a topic watch. It has its own number, because an older version would ignore the field that
// tells them apart, and trace all packets.
const AskWatch byte = 146
