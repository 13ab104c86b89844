package api

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// fakeKeys are the API keys and the audit log of a fakeNode.
type fakeKeys struct {
	mu      sync.Mutex
	keys    []view.APIKey
	hashes  map[string][]byte
	unsure  bool // the node cannot rule out that there are keys
	alone   bool // there is no majority
	audited []view.AuditEntry
}

func (f *fakeKeys) APIKey(id string) (view.APIKey, []byte, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, k := range f.keys {
		if k.ID == id {
			return k, f.hashes[id], true
		}
	}
	return view.APIKey{}, nil, false
}

func (f *fakeKeys) APIKeysInUse() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.unsure || len(f.keys) > 0
}

func (f *fakeKeys) APIKeys() []view.APIKey {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.keys)
}

func (f *fakeKeys) CreateAPIKey(_ context.Context, want view.NewAPIKey, by string) (view.APIKey, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	k := view.APIKey{
		ID: fmt.Sprintf("%012x", len(f.keys)+1), Name: want.Name, Role: want.Role, Scopes: want.Scopes, CreatedBy: by,
		CreatedAt: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC),
	}
	if want.TTLSeconds > 0 {
		at := k.CreatedAt.Add(time.Duration(want.TTLSeconds) * time.Second)
		k.ExpiresAt = &at
	}
	for _, have := range f.keys {
		if have.Name == k.Name {
			return view.APIKey{}, fmt.Errorf("the name is taken: %w", view.ErrConflict)
		}
	}
	secret := "flk_" + k.ID + "_" + "0123456789012345678901234567890123456789012"
	sum := view.KeyHash(secret, want.Scopes)
	if f.hashes == nil {
		f.hashes = map[string][]byte{}
	}
	f.keys, f.hashes[k.ID] = append(f.keys, k), sum[:]
	k.Key = secret
	return k, nil
}

func (f *fakeKeys) DropAPIKey(_ context.Context, id string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := len(f.keys)
	f.keys = slices.DeleteFunc(f.keys, func(k view.APIKey) bool { return k.ID == id })
	if len(f.keys) == n {
		return fmt.Errorf("API key %q: %w", id, view.ErrNotFound)
	}
	return nil
}

func (f *fakeKeys) RecordAudit(e view.AuditEntry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	e.ID = fmt.Sprintf("%04d", len(f.audited)+1)
	f.audited = append(f.audited, e)
}

func (f *fakeKeys) AuditLog(_ context.Context, q view.Query) (view.Page[view.AuditEntry], error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	page := view.Page[view.AuditEntry]{Count: -1}
	for _, e := range slices.Backward(f.audited) {
		if q.After != "" && e.ID >= q.After {
			continue
		}
		if len(page.Items) == q.Limit {
			page.Next = page.Items[q.Limit-1].ID
			break
		}
		page.Items = append(page.Items, e)
	}
	return page, nil
}

func (f *fakeKeys) Synced(context.Context) error {
	if f.alone {
		return view.ErrNoLeader
	}
	return nil
}

func (f *fakeKeys) Staleness() time.Duration { return 1500 * time.Millisecond }

func (f *fakeKeys) Positions() map[uint32]uint64 { return map[uint32]uint64{0: 1204, 2: 77} }
