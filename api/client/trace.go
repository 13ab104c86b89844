package client

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// PathTrace is the stream of a live trace.
const PathTrace = "/api/v1/trace"

// ErrTraceBroken means that the stream of a trace broke off before its last record.
var ErrTraceBroken = errors.New("the connection to the node that serves the trace was lost")

// Trace starts a live trace at the first endpoint that responds, and calls fn for each record except
// heartbeats. It returns nil after the record of type view.TraceEnded, whose Reason says why the trace ended.
// Otherwise it returns the error of fn or of ctx, a *Problem, ErrUnreachable or ErrTraceBroken. It does not
// restart a trace that broke off, because the packets in between would be missing.
func (c *Client) Trace(ctx context.Context, q view.TraceQuery, fn func(view.TraceRecord) error) error {
	return c.traceFirst(ctx, PathTrace+"?"+c.traceValues(&q).Encode(), fn)
}

// WatchTopics is like Trace, but calls fn with the retained messages and the messages that are published meanwhile.
func (c *Client) WatchTopics(ctx context.Context, w view.TopicWatch, fn func(view.TraceRecord) error) error {
	path, v := "/api/v1/topics/activity?", c.traceValues(&view.TraceQuery{Duration: w.Duration})
	if w.Payloads {
		path = "/api/v1/topics/values?"
	}
	if w.Filter != "" {
		v.Set("filter", w.Filter)
	}
	return c.traceFirst(ctx, path+v.Encode(), fn)
}

// traceFirst runs a trace at the first endpoint that responds.
func (c *Client) traceFirst(ctx context.Context, target string, fn func(view.TraceRecord) error) error {
	var failed []string
	for _, e := range c.endpoints {
		opened, err := c.traceAt(ctx, e+target, fn)
		var refused *Problem
		switch {
		case err != nil && ctx.Err() != nil:
			return ctx.Err()
		case opened, errors.As(err, &refused) && refused.Status < 500:
			return err
		}
		failed = append(failed, fmt.Sprintf("%s: %s", e, reason(err)))
	}
	return fmt.Errorf("%w: %s", ErrUnreachable, strings.Join(failed, "; "))
}

func (c *Client) traceValues(q *view.TraceQuery) url.Values {
	v := url.Values{}
	for name, text := range map[string]string{"client": q.Client, "topic": q.Topic, "address": q.Address, "tenant": c.opt.Tenant} {
		if text != "" {
			v.Set(name, text)
		}
	}
	seconds := int64(q.Duration / time.Second)
	if q.Duration%time.Second > 0 {
		seconds++
	}
	for name, n := range map[string]int64{"payload_bytes": int64(q.PayloadBytes), "duration_s": seconds, "max_bytes": q.MaxBytes} {
		if n != 0 {
			v.Set(name, strconv.FormatInt(n, 10))
		}
	}
	return v
}

// traceAt runs a trace at one endpoint. opened reports whether the node has started it.
func (c *Client) traceAt(ctx context.Context, target string, fn func(view.TraceRecord) error) (opened bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if c.opt.Debug != nil {
		c.opt.Debug(c.curl(http.MethodGet, target, nil))
	}
	req, err := c.newRequest(ctx, http.MethodGet, target, nil)
	if err != nil {
		return false, err
	}
	req.Header.Set("Accept", "application/x-ndjson, application/problem+json")
	silence := time.AfterFunc(c.opt.Timeout, cancel)
	defer silence.Stop()
	resp, err := c.opt.HTTP.Do(req)
	if err != nil {
		return false, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		body, err := io.ReadAll(io.LimitReader(resp.Body, eventLineMax))
		if err != nil {
			return false, err
		}
		return false, problemOf(resp, body)
	}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, eventLineMax)
	for lines.Scan() {
		silence.Stop() // fn may take its time
		var r view.TraceRecord
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			return true, fmt.Errorf("%w: %w", ErrTraceBroken, cmp.Or(lines.Err(), err))
		}
		if r.Type != view.TraceHeartbeat {
			if err := fn(r); err != nil || r.Type == view.TraceEnded {
				return true, err
			}
		}
		silence.Reset(eventSilence)
	}
	if ctx.Err() != nil {
		return true, fmt.Errorf("%w: it has sent nothing for too long", ErrTraceBroken)
	}
	return true, fmt.Errorf("%w: %w", ErrTraceBroken, cmp.Or(lines.Err(), io.ErrUnexpectedEOF))
}
