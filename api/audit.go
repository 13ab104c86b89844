package api

import (
	"cmp"
	"context"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/timerange"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Results of audited requests.
const (
	auditOK      = "ok"
	auditRefused = "refused" // the request cannot be carried out: 4xx
	auditDenied  = "denied"  // the caller may not
	auditFailed  = "failed"
)

// auditNote is what a running request knows of its audit entry.
type auditNote struct {
	subject string
	// class and result are set if the status would misstate whether the request had an effect.
	class, result string
	// id and at are those of the announced entry, until it has an outcome.
	id string
	at time.Time
}

type auditNoteKey struct{}

func withAuditNote(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), auditNoteKey{}, &auditNote{}))
}

func auditNoteOf(ctx context.Context) *auditNote {
	if note, ok := ctx.Value(auditNoteKey{}).(*auditNote); ok {
		return note
	}
	return &auditNote{}
}

// about notes the subject of a request for the audit log: names, never secrets.
func about(ctx context.Context, subject string) { auditNoteOf(ctx).subject = subject }

// auditEntry describes a request whose outcome is not known yet.
func (s *Server) auditEntry(r *http.Request, row accessRow, c *caller) view.AuditEntry {
	e := view.AuditEntry{
		At: time.Now().UTC(), Node: s.opt.NodeID, Actor: c.Actor, ActorName: c.Name, Role: c.Role.String(), Address: c.Address,
		Action: s.actions[row.pattern], Method: r.Method, Target: r.URL.RequestURI(), Result: view.AuditUnknown,
	}
	if c.Tenant != "" {
		e.Tenant = command.TenantName(c.Tenant)
	}
	return e
}

// announce commits an entry before its request runs, so the request cannot take effect unrecorded if this
// node fails. Publishes are too frequent to wait for that. If it returns a problem, the request must not run.
func (s *Server) announce(r *http.Request, row accessRow, c *caller) *problem {
	if row.flags&publishing != 0 {
		return nil
	}
	e, note := s.auditEntry(r, row, c), auditNoteOf(r.Context())
	note.at = e.At
	if row.flags&repairs != 0 && c.Tenant == "" {
		note.id = s.opt.Node.CommitAudit(r.Context(), e)
		return nil
	}
	var err error
	if note.id, err = s.opt.Node.RequireAudit(r.Context(), e); err == nil {
		return nil
	}
	note.class, note.result = view.AuditRejected, auditRefused
	p := newProblem(http.StatusServiceUnavailable, view.CodeNoLeader,
		"the request did not run, because the audit log has no quorum: "+err.Error())
	p.Hints = []string{"flotilla audit ls names the nodes that do not respond or cannot write"}
	p.RetryAfterMS = retryAfter.Milliseconds()
	return p
}

// audit writes a request to the audit log.
func (s *Server) audit(r *http.Request, row accessRow, c *caller, rec *recorder) {
	status := rec.status
	if status == 0 {
		status = http.StatusOK
	}
	result := auditOK
	switch {
	case status == http.StatusForbidden:
		result = auditDenied
	case status >= 500:
		result = auditFailed
	case status >= 400:
		result = auditRefused
	}
	e, note := s.auditEntry(r, row, c), auditNoteOf(r.Context())
	e.Subject, e.Status, e.Class, e.Result = note.subject, status, note.class, cmp.Or(note.result, result)
	if to := rec.Header().Get("Location"); strings.HasPrefix(to, client.PathOperations+"/") {
		e.Operation = path.Base(to)
	}
	if note.id != "" {
		e.ID, e.At, note.id = note.id, note.at, ""
	}
	if e.Class = view.AuditClassOf(&e); e.Class == view.AuditChange && row.flags&publishing != 0 {
		e.Class = view.AuditPublish
	}
	s.keep(r.Context(), &e)
}

// auditDenied writes a change that the caller may not make to the audit log.
func (s *Server) auditDenied(r *http.Request, row accessRow, c *caller, status int) {
	if row.changes(r.Method) || row.flags&(audited|keyed) != 0 {
		r = withAuditNote(r)
		auditNoteOf(r.Context()).class = view.AuditRejected // also with 503, for a key that cannot be confirmed
		s.audit(r, row, c, &recorder{ResponseWriter: &statusProbe{header: http.Header{}}, status: status})
	}
}

// keep logs and stores an entry. Any key can cause a flood of publishes or denied requests, so those go to the
// ordinary log and wait for no disk.
func (s *Server) keep(ctx context.Context, e *view.AuditEntry) {
	lg, guaranteed := s.lg, e.Class == view.AuditChange || e.Class == view.AuditRead
	if guaranteed && s.opt.AuditLogger != nil {
		lg = s.opt.AuditLogger
	}
	name := zap.Skip()
	if e.ActorName != "" {
		name = zap.String("actor_name", e.ActorName)
	}
	lg.Info("audit: API change request", eventField("api.audit"), zap.String("actor", e.Actor), name, zap.String("role", e.Role),
		zap.String("peer", e.Address), zap.String("action", e.Action), zap.String("method", e.Method),
		zap.String("target", e.Target), zap.String("subject", e.Subject), opField(e.Operation), zap.Int("status", e.Status),
		zap.String("result", e.Result), zap.String("class", e.Class), zap.String("tenant", e.Tenant))
	if guaranteed || e.ID != "" {
		s.opt.Node.CommitAudit(ctx, *e)
	} else {
		s.opt.Node.RecordAudit(*e)
	}
}

type auditInput struct {
	ListParams
	Since  string `query:"since" maxLength:"64" doc:"Start of the time range: an RFC 3339 time, or a duration before now such as 15m."`
	Until  string `query:"until" maxLength:"64" doc:"End of the time range, exclusive, in the same forms."`
	Actor  string `query:"actor" maxLength:"1024" doc:"Return only the entries of this actor, such as key:root."`
	Action string `query:"action" maxLength:"64" doc:"Return only the entries of this action, such as end-session."`
	Class  string `query:"class" enum:"change,read,publish,rejected" doc:"Return only the entries of this class."`
	Result string `query:"result" enum:"ok,refused,denied,failed,unknown" doc:"Return only the entries with this result."`
	Search string `query:"search" maxLength:"1024" doc:"Return only the entries whose target or subject contains this text."`
}

func (s *Server) auditRoutes(a huma.API) {
	answer(s, a, operation("list-audit", "/audit", "List the audit log, newest first. "+
		"The fields missing and expired say when the list may be incomplete", 422),
		func(ctx context.Context, in *auditInput) (view.List[view.AuditEntry], error) {
			since, until, err := timerange.Parse(in.Since, in.Until, time.Now())
			if err != nil {
				return view.List[view.AuditEntry]{}, view.Refuse(view.CodeInvalid, "%v", err)
			}
			return list(ctx, "audit", &in.ListParams, s.opt.Node.AuditLog, func(q *view.Query) {
				q.Audit = view.AuditFilter{
					Since: since, Until: until, Actor: in.Actor, Action: in.Action, Class: in.Class, Result: in.Result, Search: in.Search,
				}
			})
		})
}
