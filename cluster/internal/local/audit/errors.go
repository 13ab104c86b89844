package audit

import "errors"

// The texts appear in the list, as the reason why it may lack entries of a node.
var (
	errDown    = errors.New("the node is down")
	errDamaged = errors.New("a part of the node's audit file was damaged, and no other node has replaced it")
	errNoSpace = errors.New("not enough free disk space")
)

var errTooFewCopies = errors.New("too few nodes stored the entry")
