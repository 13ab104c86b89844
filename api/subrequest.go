package api

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// compositeTimeout bounds a request that consists of other requests.
	compositeTimeout = 10 * time.Minute
	// maxComposites bounds those that run on a node, because each holds whole lists in memory. Further ones get 429.
	// Tenants' keys are counted separately, so that they cannot lock out the cluster's operators.
	maxComposites = 4
)

// asCaller runs fn with a client whose requests pass through the gate with the credentials of the request in ctx.
// tenant is the name of that request's tenant, or "" if it names none.
func (s *Server) asCaller(ctx context.Context, fn func(ctx context.Context, api *client.Client, tenant string) error) error {
	running, tenant := &s.composites, ""
	if callerOf(ctx).Tenant != "" {
		running = &s.tenantComposites
	}
	defer running.Add(-1)
	if running.Add(1) > maxComposites {
		p := newProblem(http.StatusTooManyRequests, view.CodeLimitExceeded, "this node is busy with other manifests")
		p.RetryAfterMS = retryAfter.Milliseconds()
		return p
	}
	if view.NamesTenant(ctx) {
		tenant = command.TenantName(view.TenantOf(ctx))
	}
	return s.withSubrequests(ctx, func(ctx context.Context, api *client.Client) error { return fn(ctx, api, tenant) })
}

// withSubrequests is asCaller without the bound.
func (s *Server) withSubrequests(ctx context.Context, fn func(context.Context, *client.Client) error) error {
	transport := subrequests{server: s, outer: exchangeOf(ctx).request}
	api, err := client.New(client.Options{Timeout: time.Minute, HTTP: &http.Client{Transport: transport}})
	if err != nil {
		return err
	}
	// The gate must not find the tenant or the audit entry of the outer request in the context.
	conn := context.WithValue(context.Background(), http.LocalAddrContextKey, ctx.Value(http.LocalAddrContextKey))
	conn = context.WithValue(conn, subrequestKey{}, true)
	inner, cancel := context.WithCancelCause(context.WithValue(conn, localUserKey{}, ctx.Value(localUserKey{})))
	defer cancel(nil)
	stop := context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })
	defer stop()
	return fn(inner, api)
}

// subrequestKey marks the context of a subrequest.
type subrequestKey struct{}

// subrequests serves requests within the process. It opens no connection.
type subrequests struct {
	server *Server
	outer  *http.Request
}

// RoundTrip implements http.RoundTripper.
func (t subrequests) RoundTrip(req *http.Request) (*http.Response, error) {
	r := req.Clone(req.Context())
	r.Host, r.RemoteAddr, r.TLS = t.outer.Host, t.outer.RemoteAddr, t.outer.TLS
	r.Header.Set("Authorization", t.outer.Header.Get("Authorization"))
	if r.Body == nil {
		r.Body = http.NoBody
	}
	w := &bufferedResponse{statusProbe: statusProbe{header: http.Header{}}}
	t.server.route(w, r)
	return &http.Response{StatusCode: cmp.Or(w.status, http.StatusOK), Header: w.header, Body: io.NopCloser(&w.body), Request: req}, nil
}

type bufferedResponse struct {
	statusProbe
	body bytes.Buffer
}

func (w *bufferedResponse) Write(b []byte) (int, error) { return w.body.Write(b) }
