package ask

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// Timeout bounds the work for one question on the node that answers it. The SUBACK gate takes longest,
// because it waits for leases to end.
const Timeout = 15 * time.Second

// Brief bounds a question that is asked again and again, so that a lost answer does no harm.
const Brief = time.Second

// Peers puts questions to the nodes of the cluster, and answers theirs.
type Peers struct {
	*local.Node
	// Links and Questions are filled while the node is put together, and only read after that.
	Links     *peer.Links
	Questions wire.Questions
}

// JSON puts a question to another node and decodes its answer. If the node does not answer, the error wraps
// class.
func JSON[A any](ctx context.Context, ps *Peers, node string, q byte, question any, class error) (*A, error) {
	raw, err := json.Marshal(question)
	if err != nil {
		return nil, err
	}
	resp, err := ps.Remote(ctx, node, q, raw)
	if err != nil {
		return nil, fmt.Errorf("%w: request to %s: %w", class, node, err)
	}
	return Decode[A](resp)
}

// Ask puts a question to a node, which may be this one.
func (ps *Peers) Ask(ctx context.Context, node string, q byte, body []byte) ([]byte, error) {
	if node == ps.NodeID {
		return ps.Questions.Answer(ctx, q, &wire.Dec{B: body, From: ps.NodeID})
	}
	return ps.Remote(ctx, node, q, body)
}

// Decode reads an answer that is JSON.
func Decode[A any](raw []byte) (*A, error) {
	a := new(A)
	if err := json.Unmarshal(raw, a); err != nil {
		return nil, wire.ErrMalformed
	}
	return a, nil
}

// Remote asks another node.
func (ps *Peers) Remote(ctx context.Context, node string, q byte, body []byte) ([]byte, error) {
	return ps.Links.CallWait(ctx, node, peer.KindQuery, append([]byte{q}, body...))
}

// Handle takes a question of another node, and answers it on a new goroutine.
func (ps *Peers) Handle(from string, payload []byte, reply func([]byte, error)) {
	if len(payload) == 0 || reply == nil {
		return
	}
	q, d := payload[0], &wire.Dec{B: append([]byte(nil), payload[1:]...), From: from}
	ps.Go(func() {
		ctx, cancel := context.WithTimeout(ps.Ctx, Timeout)
		defer cancel()
		resp, err := ps.Questions.Answer(ctx, q, d)
		reply(resp, err)
	})
}
