package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// order is the order in which endpoints are tried: the one that answered last comes first.
func (c *Client) order() []string {
	last := c.answers.Load()
	if last == nil {
		return c.endpoints
	}
	i := slices.Index(c.endpoints, *last)
	if i <= 0 {
		return c.endpoints
	}
	return slices.Concat([]string{*last}, c.endpoints[:i], c.endpoints[i+1:])
}

// reply is what came of a request at one endpoint.
type reply struct {
	endpoint string
	status   int
	out      []byte
	err      error
	// sent says that the request, or a part of it, may have arrived.
	sent bool
}

// final tells whether no other endpoint is needed: the request was answered, if only by a refusal.
func (r *reply) final() bool {
	var refused *Problem
	return r.err == nil || errors.As(r.err, &refused)
}

// waitLeft is how long a node may still delay its response.
func (c *Client) waitLeft() time.Duration {
	return max(0, time.Until(c.waitUntil)).Round(time.Millisecond)
}

// withWait adds the parameter wait to a path, if there is time left.
func (c *Client) withWait(path string) string {
	switch left := c.waitLeft(); {
	case left == 0:
		return path
	case strings.Contains(path, "?"):
		return path + "&wait=" + left.String()
	default:
		return path + "?wait=" + left.String()
	}
}

// ask tries the endpoints within the time of ctx. One that does not answer has an equal share of it before
// the next one is tried, too. What only reads goes on to wait for the first: the slow one may be the only
// one. What changes something is given up for the next endpoint only while nobody has it, unless it is safe to repeat.
func (c *Client) ask(ctx context.Context, method, path string, body []byte) reply {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	endpoints := c.order()
	share := c.opt.Timeout / time.Duration(len(endpoints))
	safe := method == http.MethodGet || path == PathEffects || c.repeats
	replies := make(chan reply, len(endpoints))
	next, running := 0, 0
	begin := func() {
		e := endpoints[next]
		next++
		running++
		connect := time.Duration(0)
		if !safe && next < len(endpoints) {
			connect = share
		}
		go func() { replies <- c.try(ctx, method, e, c.withWait(path), body, connect) }()
	}
	begin()
	turn := time.NewTimer(share + c.waitLeft())
	defer turn.Stop()
	var failed []string
	var unavailable reply // the last 503, which says more than a failed connection
	for {
		select {
		case <-turn.C:
			if safe && next < len(endpoints) {
				begin()
				turn.Reset(share + c.waitLeft())
			}
			continue
		case r := <-replies:
			running--
			if c.repeats && r.status == http.StatusServiceUnavailable {
				unavailable = r
			} else if r.final() {
				c.answers.Store(&r.endpoint)
				return r
			}
			failed = append(failed, fmt.Sprintf("%s: %s", r.endpoint, reason(r.err)))
			if method == http.MethodPost && !safe && r.sent { // another node might do it a second time
				const advice = "the change may have been applied: check before you retry"
				return reply{err: fmt.Errorf("%w: %s: %s", ErrUnreachable, strings.Join(failed, "; "), advice)}
			}
		}
		switch {
		case next < len(endpoints) && ctx.Err() == nil:
			begin()
			turn.Reset(share + c.waitLeft())
		case running == 0 && unavailable.err != nil:
			return unavailable
		case running == 0:
			return reply{err: fmt.Errorf("%w: %s", ErrUnreachable, strings.Join(failed, "; "))}
		}
	}
}

// try sends a request to one endpoint. connect bounds the time until there is a connection, 0: ctx alone
// does.
func (c *Client) try(ctx context.Context, method, endpoint, path string, body []byte, connect time.Duration) reply {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r := reply{endpoint: endpoint}
	var sent atomic.Bool
	var late *time.Timer
	if connect > 0 {
		late = time.AfterFunc(connect, func() { cancel(context.DeadlineExceeded) })
		defer late.Stop()
	}
	trace := httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) {
			if late == nil || late.Stop() {
				sent.Store(true)
			}
		},
	}
	r.status, r.out, r.err = c.send(httptrace.WithClientTrace(ctx, &trace), method, endpoint+path, body)
	r.sent = sent.Load()
	return r
}

func (c *Client) send(ctx context.Context, method, target string, body []byte) (status int, _ []byte, _ error) {
	req, err := c.newRequest(ctx, method, target, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	req.Header.Set("Accept", "application/json, application/problem+json")
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.rulesAsOf != "" {
		req.Header.Set(view.HeaderRulesAsOf, c.rulesAsOf)
	}
	if c.ifMatch != "" {
		req.Header.Set("If-Match", c.ifMatch)
	}
	if c.opt.Debug != nil {
		c.opt.Debug(c.curl(method, target, body))
	}
	resp, err := c.opt.HTTP.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	out, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, nil, err
	}
	if resp.StatusCode >= 300 && !failingProbe(resp) {
		return resp.StatusCode, nil, problemOf(resp, out)
	}
	return resp.StatusCode, out, nil
}
