package state

import (
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/router"
)

// The queries in this file are for a shard that was loaded from a backup. It applies no entries, so they take no lock.

// SavedRetained calls fn with a tenant's retained messages that match a filter, in the order of their topics. The empty
// filter matches all. Unlike Retained, it includes those that have expired.
func (s *Shard) SavedRetained(tenant, filter string, fn func(*RetainedInfo) error) error {
	t := s.tenants[tenant]
	if t == nil {
		return nil
	}
	for r := range t.retained.all {
		if filter != "" && !router.Matches(filter, []byte(r.topic)) {
			continue
		}
		info := RetainedInfo{ExpiresAt: r.expiresAt}
		body, err := readMessage(s.store, r.id)
		if err == nil {
			err = info.Msg.Decode(body)
		}
		if err != nil {
			return fmt.Errorf("retained message %q: %w", r.topic, err)
		}
		if err := fn(&info); err != nil {
			return err
		}
	}
	return nil
}

// SavedForks returns where the earlier timelines of a partition have ended. The partition must exist.
func (s *Shard) SavedForks(ref StreamRef) StreamForks {
	return slices.Clone(s.tenants[ref.Tenant].streams[ref.Key].forks)
}
