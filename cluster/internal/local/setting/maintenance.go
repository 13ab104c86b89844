package setting

import (
	"encoding/json"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// keyMaintenance has a prefix that every release hides from users and skips in a restore.
const keyMaintenance = FormedPrefix + "maintenance"

// Maintenance is the record of the one node that is in maintenance. The zero value means that none is.
type Maintenance struct {
	Node string `json:"node"`
	// Start and Incarnation are those of the node's process when the maintenance began. Both rise with a restart, but
	// a lost lease raises only the second, and the first comes from a report that may be outdated.
	Start       uint64 `json:"start"`
	Incarnation uint64 `json:"incarnation"`
	// Expires is in Unix ms.
	Expires int64 `json:"expires"`
}

// MaintenanceOf returns the stored record.
func MaintenanceOf(v *state.ControlView) (m Maintenance) {
	if raw := v.Settings[keyMaintenance]; raw != "" {
		_ = json.Unmarshal([]byte(raw), &m) // the control leader wrote it
	}
	return m
}

// Command returns the command that stores the record.
func (m Maintenance) Command() []byte {
	set := command.Setting{Key: keyMaintenance}
	if m.Node != "" {
		raw, _ := json.Marshal(m) // it has only strings and numbers
		set.Value = string(raw)
	}
	return command.AppendSet(nil, &command.Set{Setting: set})
}

// View returns the record for the admin API, or nil if no node is in maintenance.
func (m Maintenance) View() *view.Maintenance {
	if m.Node == "" {
		return nil
	}
	return &view.Maintenance{Node: m.Node, ExpiresAt: time.UnixMilli(m.Expires).UTC()}
}

// Sentence describes a maintenance in progress.
func (m Maintenance) Sentence() string {
	return "node " + m.Node + " is in maintenance until it has restarted and caught up, or at most until " +
		m.View().ExpiresAt.Format(time.RFC3339)
}
