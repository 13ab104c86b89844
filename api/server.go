package api

import (
	"cmp"
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"net/http/pprof"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
)

// Options configure a Server. The fields from Node to History are required.
type Options struct {
	Node   Node
	NodeID string
	// Users serves /users and /credentials.
	Users UserAdmin
	// Rules serves /acls and /authorizer.
	Rules RuleAdmin
	// Tenants serves /tenants and /bans, and finds the tenant that a request names.
	Tenants TenantAdmin
	// History serves /history.
	History Historian
	// InputMemory is the account in which large requests reserve their memory. Nil: no limit.
	InputMemory *resource.Input
	// MemoryWait returns what a large publish must wait for before it is read, or nil. It may be nil itself.
	MemoryWait func() func(context.Context) error

	// MaxConnections is the limit of the listener, or 0. Beyond half of it, a response closes its connection, so that idle
	// callers cannot keep out others and the health probes.
	MaxConnections int

	// Version stands in the OpenAPI document.
	Version string
	// Access says who may use the API.
	Access Access
	// Gatherer is what /metrics shows. Nil: no /metrics.
	Gatherer prometheus.Gatherer
	// Registerer takes the metrics of the API itself. Nil: none.
	Registerer prometheus.Registerer
	// Logger gets failures of the node. Nil: none.
	Logger *zap.Logger
	// AuditLogger gets a line for each administrative change and audited read, and should drop none. Nil: Logger.
	AuditLogger *zap.Logger
}

const (
	readHeaderTimeout = 5 * time.Second  // a client that sends no request holds nothing for long
	idleTimeout       = 2 * time.Minute  // longer than the usual scrape interval
	maxHeaderBytes    = 256 << 10        // the path of a topic of 65,535 bytes, each of them escaped, has 192 KiB
	statusTimeout     = 2 * time.Second  // for asking the other nodes
	requestTimeout    = 10 * time.Second // for lists and publishes
	maxBody           = 24 << 20         // a packet of 16 MiB in base64, with room
)

// Server answers the admin API of one node.
type Server struct {
	opt         Options
	lg          *zap.Logger
	mux         *routeMux
	http        http.Server
	connections atomic.Int64 // open ones
	spec        []byte       // the OpenAPI document
	gate        *gate
	// rows and actions by the pattern of a route: who may call it, and its operation id.
	rows    map[string]accessRow
	actions map[string]string
	bodies  map[string]bodyRule // by pattern, too
	huma    huma.API
	excess  chan struct{} // a semaphore; see reservation.resize
	answers *answers
	waiters *waiters
	making  sync.Mutex // held while an API key is made
	// These count the running calls of asCaller.
	composites, tenantComposites atomic.Int32
	// These bound the running predictions of effects in the same way, at maxComposites each.
	predictions, tenantPredictions chan struct{}
}

// NewServer builds the routes. It neither listens nor starts a goroutine.
func NewServer(opt Options) (*Server, error) {
	if opt.Node == nil || opt.Users == nil || opt.Rules == nil || opt.Tenants == nil || opt.History == nil {
		return nil, errors.New("api.Options needs Node, Users, Rules, Tenants and History")
	}
	s := &Server{opt: opt, lg: opt.Logger, mux: &routeMux{ServeMux: http.NewServeMux()}, answers: newAnswers(time.Now)}
	s.predictions, s.tenantPredictions = make(chan struct{}, maxComposites), make(chan struct{}, maxComposites)
	s.opt.InputMemory, s.excess = cmp.Or(opt.InputMemory, new(resource.Input)), make(chan struct{}, 1)
	s.waiters = newWaiters(opt.MaxConnections)
	if s.lg == nil {
		s.lg = zap.NewNop()
	}
	s.gate = &gate{access: opt.Access, keys: opt.Node, tenants: opt.Tenants, lg: s.lg, metrics: newMetrics(opt.Registerer),
		failures: newFailures(time.Now), now: time.Now}
	if err := s.routes(); err != nil {
		return nil, err
	}
	s.healthRoutes()
	if opt.Gatherer != nil {
		s.mux.Handle("GET /metrics", promhttp.HandlerFor(servedMetrics(opt.Gatherer, opt.Access), promhttp.HandlerOpts{
			ErrorLog: zapPrinter{s.lg}, ErrorHandling: promhttp.ContinueOnError,
		}))
	}
	s.mux.HandleFunc("GET /openapi.json", s.openAPI)
	s.uiRoutes()
	s.debugRoutes()
	var err error
	if s.rows, err = accessRows(s.mux.patterns); err != nil {
		return nil, err
	}
	s.http = http.Server{
		Handler: s.limitKeepAlives(s.Handler()), ConnState: s.countConnection, ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes, ConnContext: withLocalUser,
		ErrorLog: log.New(serverErrors{s.lg}, "", 0),
	}
	return s, nil
}

func (s *Server) countConnection(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		s.connections.Add(1)
	case http.StateClosed, http.StateHijacked:
		s.connections.Add(-1)
	default: // it stays open
	}
}

func (s *Server) limitKeepAlives(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if limit := int64(s.opt.MaxConnections); limit > 0 && s.connections.Load() > limit/2 {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// serverErrors logs what net/http reports of connections (failed TLS handshakes, above all) under one
// message, so that the limit of lines for each message holds for strangers, too.
type serverErrors struct{ lg *zap.Logger }

func (e serverErrors) Write(line []byte) (int, error) {
	e.lg.Warn("connection error on the admin port", zap.String("err", strings.TrimSpace(string(line))))
	return len(line), nil
}

// Serve answers on a listener until Shutdown; then it returns nil.
func (s *Server) Serve(l net.Listener) error {
	if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Shutdown stops listening and waits for running requests until ctx ends.
func (s *Server) Shutdown(ctx context.Context) error {
	if err := s.http.Shutdown(ctx); err != nil {
		return errors.Join(err, s.http.Close())
	}
	return nil
}

// Handler is the whole API as a handler.
func (s *Server) Handler() http.Handler {
	protection := http.NewCrossOriginProtection()
	protection.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.writeProblem(w, r, newProblem(403, "forbidden", "cross-origin request rejected: a web page from "+
			"another origin cannot make changes without an API key"))
	}))
	return s.admitDashboards(protection.Handler(http.HandlerFunc(s.route)))
}

// recovered turns a panic of a handler into a 500: a mistake in a list must not
// look like a node that is gone.
func (s *Server) recovered(w http.ResponseWriter, r *http.Request) {
	v := recover()
	switch v {
	case nil:
		return
	case http.ErrAbortHandler: // an answer that broke off must not look whole
		panic(v)
	}
	s.lg.Error("handler panicked", eventField("api.failed"), opField(r.Pattern), zap.Any("panic", v), zap.Stack("stack"))
	p, _ := toProblem(errPanic)
	s.writeProblem(w, r, p)
}

// debugRoutes serves the profiler, to administrators only.
func (s *Server) debugRoutes() {
	s.mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	s.mux.HandleFunc("GET /debug/pprof/cmdline", pprof.Cmdline)
	s.mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	s.mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	s.mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
}

func (s *Server) openAPI(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/openapi+json")
	if _, err := w.Write(s.spec); err != nil {
		s.lg.Debug("failed to send the response", errField(err))
	}
}

func errField(err error) zap.Field { return zap.NamedError("err", err) }

// zapPrinter is what promhttp logs to.
type zapPrinter struct{ lg *zap.Logger }

func (z zapPrinter) Println(v ...any) { z.lg.Sugar().Warnln(v...) }
