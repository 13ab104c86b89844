package backup

import (
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/limit"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Manager takes backups and restores them, and does this node's part when another node does so.
type Manager struct {
	*local.Node
	peers   *ask.Peers
	groups  *group.Set
	control *control.Control
	limits  *limit.Guard
	server  *session.Server

	captures captures
	restore  restorer
}

// Open deletes the uploads that an earlier process left behind, and returns a Manager.
func Open(peers *ask.Peers, groups *group.Set, c *control.Control, limits *limit.Guard,
	server *session.Server,
) *Manager {
	bm := &Manager{Node: groups.Node, peers: peers, groups: groups, control: c, limits: limits, server: server}
	bm.dropUploads()
	c.BackupRunning = bm.capturing
	return bm
}
