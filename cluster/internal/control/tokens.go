package control

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Any node makes a join token, and the control leader commits it. The control group keeps only its hash.

// CreateToken makes a join token that admits up to uses nodes. It expires after ttl, or never if ttl is 0.
// Only this call returns the secret.
func (c *Control) CreateToken(ctx context.Context, uses uint32, ttl time.Duration) (view.JoinToken, error) {
	return c.createToken(ctx, memberRequest{Uses: uses, TTL: ttl})
}

func (c *Control) createToken(ctx context.Context, req memberRequest) (view.JoinToken, error) {
	secret, err := NewJoinSecret()
	if err != nil {
		return view.JoinToken{}, err
	}
	sum := sha256.Sum256([]byte(secret))
	req.Do, req.ID, req.TokenHash = memberToken, "t-"+hex.EncodeToString(sum[:4]), sum[:]
	reply, err := c.askControl(ctx, req)
	if err != nil {
		return view.JoinToken{}, err
	}
	reply.Token.Token = secret
	if c.Cfg.JoinArgument != nil && req.Pool == "" {
		reply.Token.Join = c.Cfg.JoinArgument(secret, c.joinAddrs())
	}
	return *reply.Token, nil
}

// RevokeToken takes a join token back.
func (c *Control) RevokeToken(ctx context.Context, id string) error {
	_, err := c.askControl(ctx, memberRequest{Do: memberRevoke, ID: id})
	return err
}

// Tokens returns the join tokens that this node knows and that have not expired by its clock. A token that is
// used up stays listed until it expires.
func (c *Control) Tokens() []view.JoinToken {
	v, now := c.groups.View(), c.Now()
	out := make([]view.JoinToken, 0, len(v.Tokens))
	for _, id := range slices.Sorted(maps.Keys(v.Tokens)) {
		if t := v.Tokens[id]; t.ExpiresAt == 0 || t.ExpiresAt > now {
			out = append(out, tokenStatus(t))
		}
	}
	return out
}

// NewJoinSecret makes the secret of a join token: 192 random bits.
func NewJoinSecret() (string, error) {
	b := make([]byte, 24)
	if _, err := rand.Read(b); err != nil {
		return "", fmt.Errorf("generate a token: %w", err)
	}
	return "flotilla-" + base64.RawURLEncoding.EncodeToString(b), nil
}

func (c *Control) makeToken(ctx context.Context, l *leader, req memberRequest) (memberReply, error) {
	t := command.JoinToken{ID: req.ID, Hash: req.TokenHash, Uses: max(1, req.Uses), Pool: req.Pool}
	if req.TTL > 0 {
		t.ExpiresAt = c.Now() + req.TTL.Milliseconds()
	}
	code, err := l.commit(ctx, form.MarkSecretStored(command.AppendPutToken(nil, &command.PutToken{Token: t})))
	if err != nil {
		return memberReply{}, err
	}
	if code != command.OK {
		return memberReply{}, view.Refuse(view.CodeConflict, "the token could not be stored: %s", code)
	}
	st := tokenStatus(&t)
	return memberReply{Token: &st}, nil
}

func (c *Control) dropToken(ctx context.Context, l *leader, id string) error {
	cmd := command.AppendDropToken(nil, &command.DropToken{ID: id})
	if c.groups.View().Tokens[id] != nil { // an older version may have created it
		cmd = form.MarkSecretStored(cmd)
	}
	code, err := l.commit(ctx, cmd)
	if err == nil && code == command.NoMatch {
		err = view.Refuse(view.CodeNotFound, "there is no join token %s", id)
	}
	return err
}

func tokenStatus(t *command.JoinToken) view.JoinToken {
	out := view.JoinToken{ID: t.ID, Uses: t.Uses, Pool: t.Pool}
	if t.ExpiresAt != 0 {
		at := time.UnixMilli(t.ExpiresAt).UTC()
		out.ExpiresAt = &at
	}
	return out
}
