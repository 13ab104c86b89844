package cluster

// ComeBack is what a node does that hears that it is drained no more.
func (n *Node) ComeBack() { n.comeBack() }
