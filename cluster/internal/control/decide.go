package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// ruling carries a refusal in the control leader's answer. A refusal sent as an error would lose its code.
type ruling struct {
	Guard *view.Refusal `json:"guard,omitempty"`
}

func (r *ruling) refusal() **view.Refusal { return &r.Guard }

// decided is an answer with a ruling.
type decided[A any] interface {
	*A
	refusal() **view.Refusal
}

// decideWait is how long a decision waits for a leader. An election or a leadership transfer takes much less.
const decideWait = 3 * time.Second

// decide has the control leader judge a request, on this node or another. It retries for up to decideWait
// while a leader is missing.
//
// A refusal is a *view.Refusal. After local.ErrNoLeader the outcome is unknown, and the caller must ask
// again.
func decide[Q, A any, P decided[A]](ctx context.Context, c *Control, q byte, req Q, judge func(context.Context, Q) (A, error)) (A, error) {
	for end := time.Now().Add(decideWait); ; {
		a, err := decideOnce[Q, A, P](ctx, c, q, req, judge)
		if !nobodyDecided(err) || time.Now().After(end) || local.Sleep(ctx, lane.Retry) != nil {
			return a, err
		}
	}
}

// nobodyDecided reports whether an error of decideOnce means that a missing leader prevented the decision: that of
// the control group, or that of a shard which the control leader had to ask. Nothing was committed in either case.
func nobodyDecided(err error) bool {
	var refusal *view.Refusal
	if errors.As(err, &refusal) {
		return refusal.Code == view.CodeNoLeader
	}
	var remote *peer.RemoteError
	return errors.Is(err, errNotControlLeader) || errors.As(err, &remote) && strings.HasSuffix(remote.Message, errNotControlLeader.Error())
}

func decideOnce[Q, A any, P decided[A]](ctx context.Context, c *Control, q byte, req Q, judge func(context.Context, Q) (A, error)) (A, error) {
	var none A
	leader := c.groups.LeaderOf(0)
	switch leader {
	case "":
		return none, fmt.Errorf("%w: %w", local.ErrNoLeader, errNotControlLeader)
	case c.NodeID:
		return judge(ctx, req)
	}
	a, err := ask.JSON[A](ctx, c.peers, leader, q, req, local.ErrNoLeader)
	if err != nil {
		return none, err
	}
	if g := *P(a).refusal(); g != nil {
		return none, g
	}
	return *a, nil
}

// answerDecide is the control leader's side of decide.
func answerDecide[Q, A any, P decided[A]](ctx context.Context, raw []byte, judge func(context.Context, Q) (A, error)) ([]byte, error) {
	var req Q
	if err := json.Unmarshal(raw, &req); err != nil {
		return nil, wire.ErrMalformed
	}
	a, err := judge(ctx, req)
	if err != nil && !errors.As(err, P(&a).refusal()) {
		return nil, err
	}
	return json.Marshal(a)
}

// judging begins every decision. It checks that this node leads, and waits until all earlier decisions are
// applied.
func (c *Control) judging(ctx context.Context) (*leader, error) {
	l := c.lead.Load()
	if l == nil {
		return nil, fmt.Errorf("%w: %w", local.ErrNoLeader, errNotControlLeader)
	}
	return l, c.groups.Barrier(ctx)
}
