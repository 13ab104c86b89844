package command

// RaiseLevel raises the feature level of a cluster whose nodes have registered with a lower level than they
// support. The proposer must have checked that every node supports Level. It never lowers the level. Result: OK.
type RaiseLevel struct {
	Level uint32
}

// AppendRaiseLevel adds the command. Fields: 1 level.
func AppendRaiseLevel(dst []byte, c *RaiseLevel) []byte {
	dst, mark := begin(dst, KindRaiseLevel)
	return closeAt(putUint(dst, 1, uint64(c.Level)), mark)
}

// Decode reads the payload of a raise-level command.
func (c *RaiseLevel) Decode(b []byte) error {
	*c = RaiseLevel{}
	f := fields{b: b}
	for f.next() {
		if f.num == 1 {
			c.Level = f.u32()
		}
	}
	return f.err("raise-level")
}
