package main

import (
	"context"
	"errors"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// A paperNode has the key "root" of an administrator, which nobody has to show.

func (paperNode) APIKey(string) (view.APIKey, []byte, bool) { return view.APIKey{}, nil, false }

func (paperNode) APIKeysInUse() bool { return false }

func (paperNode) APIKeys() []view.APIKey {
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	return []view.APIKey{
		{ID: "00000000000a", Name: "root", Role: "admin", CreatedAt: at, CreatedBy: "anonymous"},
		{ID: "00000000000b", Name: "grafana", Role: "viewer", Scopes: []string{"metrics"}, CreatedAt: at, CreatedBy: "key:root", ExpiresAt: &at},
	}
}

func (paperNode) CreateAPIKey(_ context.Context, want view.NewAPIKey, by string) (view.APIKey, error) {
	if want.Name == "root" {
		return view.APIKey{}, &view.Refusal{Code: view.CodeConflict, Detail: "there is an API key named root"}
	}
	k := view.APIKey{ID: "00000000000c", Name: want.Name, Key: "flk_secret", Role: want.Role, Scopes: want.Scopes, CreatedBy: by}
	if want.TTLSeconds > 0 {
		at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC).Add(time.Duration(want.TTLSeconds) * time.Second)
		k.ExpiresAt = &at
	}
	return k, nil
}

func (paperNode) DropAPIKey(_ context.Context, id string) error {
	if id == "00000000000b" {
		return nil
	}
	return view.ErrNotFound
}

// User fails, so the effects of a change to a user are unknown.
func (paperNode) User(context.Context, string, bool) (view.User, error) {
	return view.User{}, errors.New("the users cannot be read")
}

func (paperNode) AuditLog(context.Context, view.Query) (view.Page[view.AuditEntry], error) {
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	return view.Page[view.AuditEntry]{Count: -1, Items: []view.AuditEntry{{
		ID: "1", At: at, Node: "n1", Actor: "key:root", Role: "admin", Address: "10.0.0.9", Action: "drain-node", Method: "POST",
		Target: "/api/v1/nodes/n3/drain", Operation: "op-1", Status: 202, Result: "ok",
	}}}, nil
}

func (paperNode) Synced(context.Context) error { return nil }

func (paperNode) Staleness() time.Duration { return 0 }

func (paperNode) Positions() map[uint32]uint64 { return nil }
