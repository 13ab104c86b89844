package event

import "fmt"

// OfTypes returns the filter for names such as node.down and kinds such as node. It refuses unknown ones.
func OfTypes(types []string) (Filter, error) { return newFilter(types, "") }

// Name tells the event at this place from all others of the cluster. node and start name the process that has
// it. An event of the control group has the same name on every node.
func (at RingPosition) Name(node string, start uint64) string {
	if at.Ring == ringControl {
		return fmt.Sprintf("control-%d", at.Pos)
	}
	return fmt.Sprintf("%s-%d-%d-%d", node, start, at.Ring, at.Pos)
}
