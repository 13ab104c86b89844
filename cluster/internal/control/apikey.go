package control

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// API keys live in the control group. Any node takes a change, and the control leader commits it. Each node
// looks keys up in its own state, and confirms that this state is current with a short lease (apikey_lease.go).

// APIKeysInUse reports whether an API key exists, or this node cannot rule that out.
func (c *Control) APIKeysInUse() bool {
	return c.keys.inUse.Load() || len(c.groups.View().APIKeys) > 0
}

// APIKey looks a key up by id on this node. It also returns the SHA-256 of the key's secret.
func (c *Control) APIKey(id string) (k view.APIKey, hash []byte, ok bool) {
	rec := c.knownKeys()[id]
	if rec == nil {
		return k, nil, false
	}
	return apiKey(rec), rec.Hash, true
}

// APIKeys are the keys that this node knows, in the order of their names.
func (c *Control) APIKeys() []view.APIKey {
	known := c.knownKeys()
	out := make([]view.APIKey, 0, len(known))
	for _, rec := range known {
		out = append(out, apiKey(rec))
	}
	slices.SortFunc(out, func(a, b view.APIKey) int { return strings.Compare(a.Name, b.Name) })
	return out
}

func apiKey(k *command.APIKey) view.APIKey {
	out := view.APIKey{
		ID: k.ID, Name: k.Name, Role: k.Role.String(), Scopes: slices.Clone(k.Scopes), CreatedBy: k.CreatedBy, CreatedAt: time.UnixMilli(k.CreatedAt).UTC(),
	}
	if k.ExpiresAt != 0 {
		at := time.UnixMilli(k.ExpiresAt).UTC()
		out.ExpiresAt = &at
	}
	return out
}

// keyRequest asks the control leader to store or drop a key. Exactly one field is set.
type keyRequest struct {
	Put  *command.APIKey `json:"put,omitempty"`
	Drop string          `json:"drop,omitempty"`
}

// keyReply is the answer to a keyRequest.
type keyReply struct{ ruling }

// CreateAPIKey makes a key and commits it. The result has the secret. The cluster keeps only its SHA-256.
func (c *Control) CreateAPIKey(ctx context.Context, want view.NewAPIKey, by string) (view.APIKey, error) {
	id, err := view.NewKeyID()
	if err != nil {
		return view.APIKey{}, err
	}
	secret, err := view.NewKey(id)
	if err != nil {
		return view.APIKey{}, err
	}
	sum := view.KeyHash(secret, want.Scopes)
	k := command.APIKey{ID: id, Name: want.Name, Role: roleOf(want.Role), Scopes: want.Scopes, Hash: sum[:], CreatedBy: by, CreatedAt: c.Now()}
	if want.TTLSeconds > 0 {
		k.ExpiresAt = k.CreatedAt + want.TTLSeconds*1000
	}
	if err := c.askKeys(ctx, keyRequest{Put: &k}); err != nil {
		return view.APIKey{}, err
	}
	// Wait, so that the key works at least on this node when the caller gets it. A node that lags refuses the key.
	_ = c.settles(ctx, func() bool { return c.knownKeys()[id] != nil })
	out := apiKey(&k)
	out.Key = secret
	return out, nil
}

// roleOf returns the named role, or 0. The control group refuses a key with role 0.
func roleOf(name string) command.Role {
	for _, r := range []command.Role{command.RoleViewer, command.RoleOperator, command.RoleAdmin} {
		if r.String() == name {
			return r
		}
	}
	return 0
}

// DropAPIKey revokes a key, by its ID or its name. It returns once no node has a key lease from before the
// revocation.
func (c *Control) DropAPIKey(ctx context.Context, id string) error {
	if err := c.askKeys(ctx, keyRequest{Drop: id}); err != nil {
		return err
	}
	return local.Sleep(ctx, revocationWait)
}

// settles waits a moment for this node to apply what the leader has committed.
func (c *Control) settles(ctx context.Context, cond func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, c.Cfg.Raft.Heartbeat)
	defer cancel()
	tick := time.NewTicker(local.Poll / 4)
	defer tick.Stop()
	for !cond() {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-c.Ctx.Done():
			return local.ErrStopped
		case <-tick.C:
		}
	}
	return nil
}

// askKeys puts a question to the control leader, here or elsewhere.
func (c *Control) askKeys(ctx context.Context, req keyRequest) error {
	_, err := decide(ctx, c, wire.AskKeys, req, c.judgeKey)
	return err
}

// judgeKey decides on the control leader.
func (c *Control) judgeKey(ctx context.Context, req keyRequest) (keyReply, error) {
	l, err := c.judging(ctx)
	if err != nil {
		return keyReply{}, err
	}
	if req.Put != nil {
		return keyReply{}, l.putKey(ctx, req.Put)
	}
	return keyReply{}, l.dropKey(ctx, c.groups.View(), req.Drop)
}

func (l *leader) putKey(ctx context.Context, k *command.APIKey) error {
	code, err := l.commit(ctx, command.AppendPutAPIKey(nil, &command.PutAPIKey{Key: *k}))
	if err != nil {
		return err
	}
	return refusedKey(code, k)
}

// dropKey takes back the key of an id or a name.
func (l *leader) dropKey(ctx context.Context, v *state.ControlView, name string) error {
	id := name
	if v.APIKeys[id] == nil {
		for _, k := range v.APIKeys {
			if k.Name == name {
				id = k.ID
			}
		}
	}
	code, err := l.commit(ctx, command.AppendDropAPIKey(nil, &command.DropAPIKey{ID: strings.Clone(id)}))
	switch {
	case err != nil:
		return err
	case code == command.NoMatch:
		return view.Refuse(view.CodeNotFound, "there is no API key %s", name)
	case code == command.Denied:
		return view.Refuse(view.CodeConflict, "API key %s is the last admin key: create another one first (flotilla apikey add NAME --role admin), or revoke all other keys first", name)
	}
	return nil
}

func refusedKey(code command.ResultCode, k *command.APIKey) error {
	switch code {
	case command.OK:
		return nil
	case command.Duplicate:
		return view.Refuse(view.CodeConflict, "an API key named %s already exists: choose another name, or revoke that key first (flotilla apikey rm %s)", k.Name, k.Name)
	case command.Full:
		return view.Refuse(view.CodeLimitExceeded, "there are too many API keys: revoke the unused ones")
	case command.Denied:
		return view.Refuse(view.CodeConflict, "the first API key must have the role admin and no scope, and must not be expired: once it exists, requests need a key, even on loopback")
	default:
		return view.Refuse(view.CodeInvalid, "the API key could not be stored: %s", code)
	}
}
