package local

// FailRemoved ends a node that was removed from its cluster.
func (n *Node) FailRemoved(err error) {
	if n.Cfg.Removed != nil {
		n.Cfg.Removed()
	}
	n.Fail(err)
}
