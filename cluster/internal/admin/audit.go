package admin

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// RecordAudit adds an entry to the audit log. It is stored and replicated in the background.
func (ad *Admin) RecordAudit(e view.AuditEntry) {
	e.ID = ""
	ad.Audit.Record(e)
}

// CommitAudit adds an entry to the audit log, waits for a bounded time until it is replicated, and returns its
// ID. An entry that has an ID replaces the one with that ID whose result is unknown.
func (ad *Admin) CommitAudit(ctx context.Context, e view.AuditEntry) string {
	return ad.Audit.Commit(ctx, e)
}

// RequireAudit is CommitAudit for a request that has not begun. If too few nodes store the entry, it returns the
// ID with an error, and the request must not run.
func (ad *Admin) RequireAudit(ctx context.Context, e view.AuditEntry) (string, error) {
	return ad.Audit.Require(ctx, e)
}

// AuditLog lists the entries that q.Audit selects, newest first. It needs no quorum. The page names the nodes
// that may have further entries.
func (ad *Admin) AuditLog(ctx context.Context, q view.Query) (view.Page[view.AuditEntry], error) {
	return ad.Audit.List(ctx, &q), nil
}
