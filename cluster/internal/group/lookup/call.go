package lookup

import (
	"context"
	"fmt"
	"time"
)

// Lookup looks up one topic and waits for the result.
func (c *Client) Lookup(ctx context.Context, tenant, topic string) (*Result, error) {
	var result *Result
	done := make(chan error, 1)
	c.Start(tenant, topic, func() {}, func(r *Result, err error) {
		result = r
		done <- err
	})
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrNoHolder, context.Cause(ctx))
	}
}

// callTimeout is how long Call waits for one node.
const callTimeout = time.Second

// Call sends another kind of request to the nodes that may hold the routes of a topic, one after the other. It
// returns the first response that is not empty. A node that lacks the routes must respond with nothing.
func (c *Client) Call(ctx context.Context, tenant, topic string, q byte, body []byte) ([]byte, error) {
	holders, others := c.node.Plan().candidates(tenant, topic)
	var tried []string
	for ctx.Err() == nil {
		c.mu.Lock()
		h := c.pickLocked(holders, others, tried)
		c.mu.Unlock()
		if h == nil {
			break
		}
		if resp, err := c.request(h, q, body, callTimeout); err == nil && len(resp) > 0 {
			return resp, nil
		}
		tried = append(tried, h.name)
	}
	return nil, ErrNoHolder
}
