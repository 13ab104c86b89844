package resource

import "context"

const (
	// smallResponse is the size of the payloads up to which a response needs no reservation.
	smallResponse = 64 * kib
	// responseCopies counts a payload, its base64 text, and the growing buffer of the JSON encoder.
	responseCopies = 6
)

// Response is the memory of one response that has payloads. It is not safe for concurrent use.
type Response struct {
	pool           *Pool
	size, reserved int
}

type responseKey struct{}

// WithResponse returns a context in which AddToResponse reserves memory. The caller must release the Response.
func WithResponse(ctx context.Context) (context.Context, *Response) {
	r := new(Response)
	return context.WithValue(ctx, responseKey{}, r), r
}

// AddToResponse precedes the loading of n more bytes into the response of ctx, if it has one. A response waits for the
// pool only once, because two could otherwise wait for each other. It then reserves for at least usual bytes.
func AddToResponse(ctx context.Context, p *Pool, n, usual int) error {
	r, ok := ctx.Value(responseKey{}).(*Response)
	if !ok {
		return nil
	}
	if r.size += n; r.size <= smallResponse {
		return nil
	}
	if r.pool == nil {
		bytes := responseCopies * max(r.size, usual)
		if err := p.Acquire(ctx, bytes); err != nil {
			return err
		}
		r.pool, r.reserved = p, bytes
	}
	r.resize(max(r.reserved, responseCopies*r.size))
	return nil
}

// Encoded returns what a response no longer needs once it is ready to be written. It returns the pool of its
// reservation, or nil.
func (r *Response) Encoded() *Pool {
	r.resize(responseCopies * r.size * 2 / 3)
	return r.pool
}

// Release ends the reservation.
func (r *Response) Release() { r.resize(0) }

func (r *Response) resize(bytes int) {
	if r.pool != nil {
		r.pool.Add(bytes - r.reserved)
		r.reserved = bytes
	}
}
