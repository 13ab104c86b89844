package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

const problemType = "application/problem+json"

// retryAfter is what a client is told to wait when a group has no leader: about
// as long as an election takes.
const retryAfter = 2 * time.Second

// problem is a view.Problem in the form that huma sends as an error.
type problem struct{ view.Problem }

var (
	_ huma.StatusError       = (*problem)(nil)
	_ huma.ContentTypeFilter = (*problem)(nil)
	_ huma.HeadersError      = (*problem)(nil)
)

// GetStatus is the HTTP status.
func (p *problem) GetStatus() int { return p.Status }

// ContentType is the type of RFC 9457.
func (p *problem) ContentType(string) string { return problemType }

// GetHeaders tells when to try again.
func (p *problem) GetHeaders() http.Header {
	h := http.Header{}
	if p.RetryAfterMS > 0 {
		h.Set("Retry-After", strconv.FormatInt((p.RetryAfterMS+999)/1000, 10))
	}
	if p.Status == http.StatusUnauthorized {
		h.Set("WWW-Authenticate", `Bearer realm="flotilla"`)
	}
	return h
}

// class is a line of the table from errors to problems.
type class struct {
	err    error
	status int
	code   string
	hints  []string
	retry  bool
}

// classes is the one table from a Node's errors to HTTP.
func classes() []class {
	return []class{
		{view.ErrNotFound, 404, view.CodeNotFound, nil, false},
		{view.ErrInvalid, 422, view.CodeInvalid, nil, false},
		{view.ErrConflict, 409, view.CodeConflict, nil, false},
		{view.ErrLimitExceeded, 429, view.CodeLimitExceeded, nil, true},
		{view.ErrNoLeader, 503, view.CodeNoLeader, []string{"check /api/v1/status for Raft groups without a leader", "lists can be read with consistency=stale"}, true},
		{view.ErrNodeUnreachable, 502, view.CodeNodeUnreachable, []string{"try another node, or check " +
			"/api/v1/status for nodes that are down"}, false},
		{view.ErrNotCaughtUp, 503, view.CodeNotCaughtUp, []string{"check /readyz?verbose for the failing check"}, true},
		{view.ErrStorageFull, 507, view.CodeStorageFull, []string{"free disk space on the nodes that have " +
			"low disk_free_bytes in /api/v1/nodes"}, false},
		{context.DeadlineExceeded, 503, view.CodeNoLeader, []string{"the request timed out: check /api/v1/status"}, true},
	}
}

// toProblem turns an error of a Node into what a client is told. Errors that
// are not in the table are internal: their text is for the log.
func toProblem(err error) (p *problem, internal bool) {
	if errors.As(err, &p) {
		return p, false
	}
	var refused *view.Refusal
	if errors.As(err, &refused) {
		return refusalProblem(refused), false
	}
	var known *view.Problem
	if errors.As(err, &known) {
		return &problem{*known}, false
	}
	for _, c := range classes() {
		if !errors.Is(err, c.err) {
			continue
		}
		p := newProblem(c.status, c.code, err.Error())
		p.Hints = c.hints
		if c.retry {
			p.RetryAfterMS = retryAfter.Milliseconds()
		}
		return p, false
	}
	p = newProblem(500, view.CodeInternal, "internal error: see the node's log for details")
	return p, true
}

// refusalProblem tells a client why the cluster refuses: 409, unless the code is that of another status.
func refusalProblem(r *view.Refusal) *problem {
	status := http.StatusConflict
	switch r.Code {
	case view.CodeNotFound:
		status = http.StatusNotFound
	case view.CodeVersionMismatch:
		status = http.StatusPreconditionFailed
	case view.CodeInvalid:
		status = http.StatusUnprocessableEntity
	case view.CodeForbidden:
		status = http.StatusForbidden
	case view.CodeTooLarge:
		status = http.StatusRequestEntityTooLarge
	case view.CodeLimitExceeded:
		status = http.StatusTooManyRequests
	case view.CodeStorageFull:
		status = http.StatusInsufficientStorage
	}
	p := newProblem(status, r.Code, r.Detail)
	if r.Code == view.CodeOperationInProgress {
		p.RetryAfterMS = retryAfter.Milliseconds()
	}
	return p
}

func newProblem(status int, code, detail string) *problem {
	return &problem{view.Problem{
		Type: view.ProblemType(code), Title: http.StatusText(status), Status: status, Detail: detail, Code: code,
	}}
}

// codeOf names the problems that huma and net/http find by themselves.
func codeOf(status int) string {
	switch status {
	case 401:
		return view.CodeUnauthenticated
	case 403:
		return view.CodeForbidden
	case 404:
		return view.CodeNotFound
	case 405:
		return view.CodeMethodNotAllowed
	case 406:
		return view.CodeNotAcceptable
	case 413:
		return view.CodeTooLarge
	case 415:
		return view.CodeUnsupportedMedia
	case 400, 422:
		return view.CodeInvalid
	default:
		return view.CodeInternal
	}
}

// transform finishes every error body on its way out: huma's own become
// problems, and all learn the path and the node.
func (s *Server) transform(ctx huma.Context, _ string, body any) (any, error) {
	var p *problem
	switch e := body.(type) {
	case *problem:
		p = e
	case *huma.ErrorModel:
		p = newProblem(e.Status, codeOf(e.Status), e.Detail)
		for _, d := range e.Errors[:min(len(e.Errors), maxProblemErrors)] {
			p.Errors = append(p.Errors, view.ProblemDetail{Location: d.Location, Message: d.Message, Value: shortValue(d.Value)})
		}
		hideSecrets(ctx.URL().Path, p.Errors)
	default:
		if fields := exchangeOf(ctx.Context()).fields; len(fields) > 0 {
			return selectFields(body, fields)
		}
		return body, nil
	}
	u := ctx.URL()
	p.Instance, p.Node = u.Path, s.opt.NodeID
	p.shorten()
	return &p.Problem, nil
}

// hideSecrets removes the values from the errors of a route whose requests contain secrets.
func hideSecrets(path string, details []view.ProblemDetail) {
	if takesSecrets(path) {
		for i := range details {
			details[i].Value = nil
		}
	}
}

// writeProblem answers outside of huma.
func (s *Server) writeProblem(w http.ResponseWriter, r *http.Request, p *problem) {
	p.Instance, p.Node = r.URL.Path, s.opt.NodeID
	p.shorten()
	h := w.Header()
	for k, v := range p.GetHeaders() {
		h[k] = slices.Clone(v)
	}
	h.Set("Content-Type", problemType)
	h.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(p.Status)
	out := json.NewEncoder(w)
	out.SetEscapeHTML(false) // as huma does
	if err := out.Encode(&p.Problem); err != nil {
		s.lg.Debug("failed to send the response", errField(err))
	}
}

var errPanic = errors.New("handler panicked")
