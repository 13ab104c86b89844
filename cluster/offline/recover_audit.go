package offline

import (
	"strings"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/audit"
)

// audit records the outcome of the recovery in the audit log. A failure to do so does not undo the recovery.
func (r *Recovery) audit(outcome error) {
	d := r.control.chosen
	e := view.LocalAuditEntry(d.ident.NodeID, view.AuditChange, "recover", "removed="+strings.Join(r.Plan.Removed, ","), outcome)
	if err := audit.Append(&local.Node{Cfg: local.Config{DataDir: d.dir}}, e); err != nil {
		r.lg.Error("cannot write the audit log", zap.String("event", "audit.write_failed"), zap.Error(err))
	}
}
