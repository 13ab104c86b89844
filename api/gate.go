package api

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// refusedBody is how long a body may take that nobody reads: of a refused request, or a probe. net/http reads
// the rest of one before it goes on, and has no limit of its own for that.
const refusedBody = time.Second

// refusedRest is how long the rest of a refused body may take if its sender is authorized.
const refusedRest = 5 * time.Second

// route sends a request to its handler after the gate: who asks, whether he
// may, and what happens beside the handler when something is changed.
func (s *Server) route(w http.ResponseWriter, r *http.Request) {
	defer s.recovered(w, r)
	r = withQueryID(probeAsGet(r))
	h, pattern := s.mux.Handler(r)
	row, known := s.rows[pattern]
	if !known { // what does not exist is told to those only who may look
		row = accessRow{role: RoleViewer}
	}
	// Probes and the files of the dashboard are served under every host name. All else that needs no key, open
	// metrics too, is protected against DNS rebinding: a web page can choose the name, but it has no key.
	trustedHost := hostAllowed(r)
	if s.open(row) && (trustedHost || row.role == RoleNone) {
		unread(w, r)
		s.serve(w, r, h, pattern)
		return
	}
	if !trustedHost && r.Header.Get("Authorization") == "" {
		s.refuse(w, r, s.keyNeededForHost())
		return
	}
	c, p := s.gate.authenticate(r)
	if p != nil {
		s.refuse(w, r, p)
		return
	}
	r = r.WithContext(context.WithValue(r.Context(), callerKey{}, c))
	if !known {
		s.serve(w, r, h, pattern)
		return
	}
	if p = s.gate.authorize(&c, row, onLoopback(r)); p == nil && row.changes(r.Method) {
		p = s.gate.confirmKey(r.Context(), &c)
		if p != nil && p.Status == http.StatusServiceUnavailable && s.actions[pattern] == opPromoteSite {
			p.Hints = promotionHints()
		}
	}
	if p == nil && row.flags&takesTenant != 0 {
		r, p = s.inTenant(r, row, &c)
	}
	if p != nil {
		s.auditDenied(r, row, &c, p.Status)
		s.refuse(w, r, p)
		return
	}
	if row.changes(r.Method) || row.flags&audited != 0 {
		s.change(w, r, row, &c, h)
		return
	}
	s.withBody(w, r, row, func(w http.ResponseWriter, r *http.Request, _ []byte) { s.mux.ServeHTTP(w, r) })
}

// keyNeededForHost is the answer to a request without a key that reached a loopback address under a host
// name. Once keys are in use it is 401, which makes the dashboard behind a reverse proxy ask for one.
func (s *Server) keyNeededForHost() *problem {
	if g := s.gate; g.configured() && (g.access.APIKeys || g.access.SingleSignOn != nil || !g.access.Certificates) {
		return g.unauthenticated()
	}
	p := newProblem(403, codeOf(403), "Host header rejected (DNS rebinding protection): without an API key, "+
		"a request on loopback must use an IP address or localhost")
	p.Hints = []string{"to use a host name, as behind a reverse proxy, create an API key on the node: " +
		"flotilla apikey add NAME --role admin"}
	return p
}

// refuse answers somebody whose request is not served.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, p *problem) {
	unread(w, r)
	s.writeProblem(w, r, p)
}

// unread bounds the wait for a body that no handler reads.
func unread(w http.ResponseWriter, r *http.Request) {
	if r.ContentLength != 0 {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(refusedBody)) // some writers have none
	}
}

// open says whether a route asks nobody who he is.
func (s *Server) open(row accessRow) bool {
	return row.pattern != "" && (row.role == RoleNone || row.role == RoleMetrics && s.opt.Access.OpenMetrics)
}

// serve answers what has a handler, and the rest with a problem, which the mux
// cannot do.
func (s *Server) serve(w http.ResponseWriter, r *http.Request, h http.Handler, pattern string) {
	if pattern != "" {
		s.mux.ServeHTTP(w, r)
		return
	}
	probe := &statusProbe{header: http.Header{}}
	h.ServeHTTP(probe, r)
	p := newProblem(404, codeOf(404), "unknown path")
	p.Hints = []string{"the paths are listed in /openapi.json"}
	if probe.status == http.StatusMethodNotAllowed {
		allow := probe.header.Get("Allow")
		w.Header().Set("Allow", allow)
		p = newProblem(405, codeOf(405), "method not allowed: use "+allow)
	}
	s.writeProblem(w, r, p)
}

// change serves a request that changes something: Idempotency-Key first, because
// a request that was carried out has changed what its If-Match names, then
// If-Match. The audit log gets the request before it runs, and its outcome before the response ends.
func (s *Server) change(w http.ResponseWriter, r *http.Request, row accessRow, c *caller, h http.Handler) {
	rec := &recorder{ResponseWriter: w}
	r = withAuditNote(r)
	defer func() {
		v := recover()
		if v != nil {
			rec.status = http.StatusInternalServerError
		}
		s.audit(r, row, c, rec)
		if v != nil {
			panic(v) // answered by recovered
		}
	}()
	if p := s.announce(r, row, c); p != nil {
		s.refuse(rec, r, p)
		return
	}
	s.withBody(rec, r, row, func(w http.ResponseWriter, r *http.Request, body []byte) {
		switch key, action := idempotencyKeyOf(r), s.actions[row.pattern]; {
		case key == "", action == opSendCommands: // the IDs of commands are their keys
			s.matched(w, r)
		case len(key) > idempotencyKey:
			s.writeProblem(w, r, newProblem(422, codeOf(422), "an Idempotency-Key must not exceed 255 bytes"))
		case action == opPublish && s.opt.Node.StoresIdempotencyKeys() && !s.answers.has(onceIDOf(c, key)): // it may precede a finalization
			s.matched(w, withPublishKey(r, c, key))
		default:
			s.once(w, r, c, key, body)
		}
	})
}

// matched serves a request if the object is as its caller has seen it.
func (s *Server) matched(w http.ResponseWriter, r *http.Request) {
	if p := s.precondition(r); p != nil {
		s.writeProblem(w, r, p)
		return
	}
	if text := r.Header.Get(view.HeaderRulesAsOf); text != "" {
		revision, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			s.writeProblem(w, r, newProblem(http.StatusUnprocessableEntity, view.CodeInvalid, view.HeaderRulesAsOf+" must be the revision of the ACL"))
			return
		}
		r = r.WithContext(view.WithRulesAsOf(r.Context(), revision))
	}
	s.mux.ServeHTTP(w, r)
}

// recorder notes what was answered.
type recorder struct {
	http.ResponseWriter
	status int
}

// WriteHeader notes the status.
func (r *recorder) WriteHeader(status int) {
	if r.status == 0 || r.status < 200 {
		r.status = status
	}
	r.ResponseWriter.WriteHeader(status)
}

func (r *recorder) Write(b []byte) (int, error) {
	if r.status == 0 {
		r.status = http.StatusOK
	}
	return r.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController flush.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// statusProbe records what the mux would have answered.
type statusProbe struct {
	header http.Header
	status int
}

func (p *statusProbe) Header() http.Header { return p.header }

func (p *statusProbe) Write(b []byte) (int, error) { return len(b), nil }

func (p *statusProbe) WriteHeader(status int) { p.status = status }

// hostAllowed refuses names on loopback: a web page whose name was made to
// point at 127.0.0.1 must not read the API of a node (DNS rebinding).
func hostAllowed(r *http.Request) bool {
	if !onLoopback(r) {
		return true
	}
	host := r.Host
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	if n := len(host); n > 2 && host[0] == '[' && host[n-1] == ']' {
		host = host[1 : n-1]
	}
	return host == "localhost" || net.ParseIP(host) != nil
}

// onLoopback says whether the request came to a loopback address.
func onLoopback(r *http.Request) bool { return loopbackOf(r.Context()) }

func loopbackOf(ctx context.Context) bool {
	addr, ok := ctx.Value(http.LocalAddrContextKey).(net.Addr)
	if !ok {
		return false
	}
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// probeAsGet turns OPTIONS for a probe into GET. It is the default method of HAProxy's health checks.
func probeAsGet(r *http.Request) *http.Request {
	if r.Method != http.MethodOptions {
		return r
	}
	if probe, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/"); probe == readyz || probe == "livez" || probe == "startupz" {
		r = r.Clone(r.Context())
		r.Method = http.MethodGet
	}
	return r
}

// withQueryID turns /api/v1/clients/-?id=a%2Fb into /api/v1/clients/a%2Fb. Reverse proxies decode %2F, merge
// slashes and resolve dots in a path, but leave the query alone. It runs before routing, so permissions and
// the audit log see the real path. Without the parameter, - is an ordinary name.
func withQueryID(r *http.Request) *http.Request {
	if !strings.HasPrefix(r.URL.Path, base+"/") || !strings.Contains(r.URL.RawQuery, "id=") {
		return r
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	segments := strings.Split(r.URL.EscapedPath(), "/")
	at, ids := slices.Index(segments, "-"), query["id"]
	if err != nil || at < 0 || len(ids) != 1 || ids[0] == "" {
		return r // the route refuses the parameter
	}
	if segments[at] = url.PathEscape(ids[0]); ids[0] == "." || ids[0] == ".." {
		segments[at] = strings.Repeat("%2E", len(ids[0])) // the mux resolves plain dots
	}
	query.Del("id")
	r = r.Clone(r.Context())
	r.URL.RawPath, r.URL.RawQuery = strings.Join(segments, "/"), query.Encode()
	r.URL.Path, _ = url.PathUnescape(r.URL.RawPath) // every segment is escaped correctly
	return r
}
