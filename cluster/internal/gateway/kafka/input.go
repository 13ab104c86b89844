package kafka

import (
	"context"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
)

// requestCopies is the memory of a request as a multiple of its size: its bytes, its decoded form and its response.
const requestCopies = 8

// readRequest reads the request of a client that has logged in. A large one first reserves input memory, which the
// caller must release.
func (c *conn) readRequest(ctx context.Context, h *header) (kmsg.Request, error) {
	if h.body <= resource.SmallInput {
		return c.readBody(c.in, h)
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	bytes := requestCopies * min(h.body, maxRequest) // only Produce is larger, and its records are discarded
	c.pool = c.InputMemory.For(min(h.body, maxRequest))
	if c.pool.Acquire(ctx, bytes) != nil {
		return nil, violated(closedTooLarge, "a request of %d bytes found no room in the node's input memory, whose limit is %d MiB",
			h.size, c.InputMemory.Limit>>20)
	}
	c.reserved = bytes
	_ = c.socket.SetReadDeadline(time.Now().Add(transferTimeout)) // the wait was not the client's fault
	upload := c.pool.Upload(c.in, func() { _ = c.socket.SetReadDeadline(time.Now()) })
	req, err := c.readBody(upload, h)
	if slow := upload.Stop(); slow != nil {
		return nil, violated(closedTimeout, "%v", slow)
	}
	return req, err
}

func (c *conn) readBody(from io.Reader, h *header) (kmsg.Request, error) {
	if h.key == kmsg.Produce {
		return skimProduce(from, h)
	}
	body := make([]byte, h.body)
	if _, err := io.ReadFull(from, body); err != nil {
		return nil, err
	}
	return c.decode(h, body)
}

// releaseInput ends the reservation of the request in progress, if it has one.
func (c *conn) releaseInput() {
	if c.reserved > 0 {
		c.pool.Release(c.reserved)
		c.reserved = 0
	}
}
