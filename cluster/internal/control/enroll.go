package control

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// maxTokenAddrs is the number of members that the argument of flotilla join names.
const maxTokenAddrs = 3

// keyEnrolled returns the internal setting that binds an enrolled node to its key.
func keyEnrolled(id string) string { return setting.FormedPrefix + "enrolled." + id }

// ServeEnrollments passes the connections of nodes that ask for a certificate to serve, which calls Enroll.
func (c *Control) ServeEnrollments(serve func(net.Conn)) { c.member.Port.ServeEnrollments(serve) }

// Enroll commits a node that has no certificate yet as joining, and takes one use of its token. key is the node's public
// key. Until the node has started, the call can be repeated with the same key. Errors: *view.Refusal,
// local.ErrNoLeader.
func (c *Control) Enroll(ctx context.Context, node command.Node, secret string, key []byte) error {
	if !c.member.Formed() || c.groups.Group(0) == nil {
		return local.ErrNoLeader
	}
	sum := sha256.Sum256([]byte(secret))
	binding := sha256.Sum256(key)
	_, err := c.askControl(ctx, memberRequest{Do: memberEnroll, Admit: &node, TokenHash: sum[:], ID: hex.EncodeToString(binding[:])})
	if _, refused := errors.AsType[*view.Refusal](err); refused {
		c.member.Port.Refused("join")
	}
	return err
}

func (c *Control) enroll(ctx context.Context, l *leader, req memberRequest) error {
	if req.Admit == nil {
		return wire.ErrMalformed
	}
	// A stranger's request does not wait for the leader's turn.
	if err := c.judgeEnrollment(c.groups.View(), req); err != nil {
		return err
	}
	done, err := l.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer done()
	if err := c.judgeEnrollment(c.groups.View(), req); err != nil {
		return err
	}
	// The binding comes first, so that a node that was admitted can always repeat its request.
	binding := command.Setting{Key: keyEnrolled(req.Admit.ID), Value: req.ID}
	if _, err := l.commit(ctx, command.AppendSet(nil, &command.Set{Setting: binding})); err != nil {
		return err
	}
	req.Admit.FeatureLevel = 0 // the node states it when it registers
	return c.commitAdmission(ctx, l, req)
}

func (c *Control) judgeEnrollment(v *state.ControlView, req memberRequest) error {
	const advice = ": create a new one with flotilla cluster token create --command"
	var token *command.JoinToken
	for _, t := range v.Tokens {
		if bytes.Equal(t.Hash, req.TokenHash) && t.Pool == "" {
			token = t
		}
	}
	id := req.Admit.ID
	repeated := awaitsFirstStart(v, id) && v.Settings[keyEnrolled(id)] == req.ID
	switch {
	case token == nil:
		return view.Refuse(view.CodeForbidden, "the join token is unknown, revoked or expired"+advice)
	case token.ExpiresAt != 0 && token.ExpiresAt <= c.Now():
		return view.Refuse(view.CodeForbidden, "the join token expired at %s"+advice, time.UnixMilli(token.ExpiresAt).UTC().Format(time.RFC3339))
	case token.Uses == 0 && !repeated:
		return view.Refuse(view.CodeForbidden, "the join token is used up"+advice)
	case v.Nodes[id] != nil && !repeated:
		return view.Refuse(view.CodeConflict, "the cluster has or had a node with the ID %s: choose another one with --node-id", id)
	case req.Admit.FeatureLevel < v.FeatureLevel:
		return view.Refuse(view.CodeConflict, "the cluster uses feature level %d: install the release that the other nodes run", v.FeatureLevel)
	}
	for _, n := range v.Nodes { // a replacement may take the address of a node that is down
		if n.Up && n.ID != id && n.ClusterAddr == req.Admit.ClusterAddr {
			return view.Refuse(view.CodeConflict, "node %s is running at %s: choose another address, or wait until that node is down", n.ID, n.ClusterAddr)
		}
	}
	return nil
}

// awaitsFirstStart reports whether a node has enrolled, and has never registered.
func awaitsFirstStart(v *state.ControlView, id string) bool {
	rec := v.Nodes[id]
	return rec != nil && rec.State == command.NodeJoining && rec.Incarnation == 0 && v.Settings[keyEnrolled(id)] != ""
}

// joinAddrs returns the cluster addresses of this node and of some other members that are up.
func (c *Control) joinAddrs() []string {
	v, addrs := c.groups.View(), []string{c.member.Member.Addr}
	for _, id := range slices.Sorted(maps.Keys(v.Nodes)) {
		if n := v.Nodes[id]; id != c.NodeID && n.Up && n.State == command.NodeReady && !command.Ephemeral(id) && len(addrs) < maxTokenAddrs {
			addrs = append(addrs, n.ClusterAddr)
		}
	}
	return addrs
}
