package peer

import "maps"

// Drop disconnects the nodes that gone selects, and deletes all that is known of them, including their metrics.
// gone is called under a lock and must not block.
func (l *Links) Drop(gone func(node string) bool) {
	nodes := map[string]bool{}
	l.mu.Lock()
	for node := range l.links {
		nodes[node] = gone(node)
	}
	for node := range l.serving {
		nodes[node] = gone(node)
	}
	maps.DeleteFunc(l.latest, func(node string, _ dialled) bool { return gone(node) })
	l.mu.Unlock()
	for node, drop := range nodes {
		if drop {
			l.Disconnect(node)
		}
	}
}
