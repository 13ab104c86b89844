package wire

import (
	"context"
	"fmt"
)

// Answer is a function that answers a question. It may take its time.
type Answer func(ctx context.Context, d *Dec) ([]byte, error)

// Questions has the function that answers each question. It is filled before the node has a peer.
type Questions struct{ answers [256]Answer }

// Handle registers the function that answers a question. It panics if the number has one already.
func (q *Questions) Handle(number byte, a Answer) {
	if q.answers[number] != nil {
		panic(fmt.Sprintf("request type %d already has a handler", number))
	}
	q.answers[number] = a
}

// Answer answers a question with the function that was registered for its number.
func (q *Questions) Answer(ctx context.Context, number byte, d *Dec) ([]byte, error) {
	if a := q.answers[number]; a != nil {
		return a(ctx, d)
	}
	return nil, fmt.Errorf("%w: unknown request type %d", ErrMalformed, number)
}
