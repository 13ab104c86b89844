package command

import "strings"

const (
	// PoolSeparator stands between the pool and the random suffix in the ID of an ephemeral gateway. The CA
	// issues no node certificate with this character.
	PoolSeparator = "~"
	// SuffixDigits is the number of lower-case hexadecimal digits in that suffix.
	SuffixDigits = 12
)

// PoolOf returns the pool of an ephemeral gateway, or "" for any other node. The ID alone decides, so every
// layer recognizes such a node, also after the control group has forgotten it.
func PoolOf(id NodeID) string {
	at := len(id) - SuffixDigits - len(PoolSeparator)
	if at < 1 || !strings.HasPrefix(id[at:], PoolSeparator) {
		return ""
	}
	for _, c := range id[len(id)-SuffixDigits:] {
		if (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return ""
		}
	}
	return id[:at]
}

// Ephemeral reports whether id belongs to an ephemeral gateway.
func Ephemeral(id NodeID) bool { return PoolOf(id) != "" }

// ForgetNode deletes the record of an ephemeral gateway that is down, and leaves no tombstone. Results: OK,
// UnknownNode, StaleEpoch (it is up, or has another incarnation), Invalid (it is not ephemeral).
type ForgetNode struct {
	Node        NodeID
	Incarnation uint64
}

// ForgetLanes deletes the lanes and uploads of the ephemeral gateways that the control group had forgotten at
// Index. The shard refuses their batches from then on. Results: OK, StaleEpoch (a higher Index was applied).
type ForgetLanes struct {
	// Index is an index of the control group's log.
	Index uint64
	// Members are all ephemeral gateways that were members at Index.
	Members []NodeID
}

// AppendForgetNode adds the command. Fields: 1 node, 2 incarnation.
func AppendForgetNode(dst []byte, c *ForgetNode) []byte {
	dst, mark := begin(dst, KindForgetNode)
	return closeAt(putUint(putString(dst, 1, c.Node), 2, c.Incarnation), mark)
}

// Decode reads the payload of a forget-node command. It aliases b.
func (c *ForgetNode) Decode(b []byte) error {
	*c = ForgetNode{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.Node = f.string()
		case 2:
			c.Incarnation = f.uint()
		}
	}
	return f.err("forget-node")
}

// AppendForgetLanes adds the command. Fields: 1 index, 2 member (repeated).
func AppendForgetLanes(dst []byte, c *ForgetLanes) []byte {
	dst, mark := begin(dst, KindForgetLanes)
	return closeAt(putStrings(putUint(dst, 1, c.Index), 2, c.Members), mark)
}

// Decode reads the payload of a forget-lanes command. It aliases b.
func (c *ForgetLanes) Decode(b []byte) error {
	*c = ForgetLanes{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.Index = f.uint()
		case 2:
			c.Members = append(c.Members, f.string())
		}
	}
	return f.err("forget-lanes")
}
