package quota

import (
	"context"
	"hash/maphash"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A client that restores what it had adds nothing to the stored state. If a limit refused it, a device that has worked
// until now would be locked out. The limits therefore let it exceed them by a tenth.

// WithHeadroom returns the limit for a client that restores what it had. The limit 0 means none, and stays 0.
func WithHeadroom(limit uint64) uint64 { return max(limit, limit+(limit+9)/10) }

// claimsPerGeneration bounds the memory of claims to about a megabyte.
const claimsPerGeneration = 1 << 14

// claims holds the hashes of the retained topics and sessions that clients of this node may restore. It forgets those
// that have not been used for the longest time.
type claims struct {
	seed maphash.Seed

	mu           sync.Mutex
	newer, older map[uint64]struct{}
}

// claim names a retained topic of a client, or its session if the topic is empty.
func (c *claims) claim(client command.SessionKey, topic []byte) uint64 {
	return maphash.Comparable(c.seed, client) ^ maphash.Bytes(c.seed, topic)
}

func (c *claims) add(client command.SessionKey, topic []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addLocked(c.claim(client, topic))
}

func (c *claims) addLocked(claim uint64) {
	if c.newer == nil || len(c.newer) >= claimsPerGeneration {
		c.newer, c.older = map[uint64]struct{}{}, c.newer
	}
	c.newer[claim] = struct{}{}
}

func (c *claims) has(client command.SessionKey, topic []byte) bool {
	claim := c.claim(client, topic)
	c.mu.Lock()
	defer c.mu.Unlock()
	_, found := c.newer[claim]
	if !found {
		if _, found = c.older[claim]; found {
			c.addLocked(claim)
		}
	}
	return found
}

// NoteCleared notes that a client deletes a retained topic, or has a will that does.
func (b *Book) NoteCleared(client command.SessionKey, topic []byte) { b.claims.add(client, topic) }

// HadTopic reports whether NoteCleared was called for a client and a topic.
func (b *Book) HadTopic(client command.SessionKey, topic []byte) bool {
	return b.claims.has(client, topic)
}

// NoteCleanSession must precede a CONNECT that ends the client's session without starting a persistent one. An MQTT 3
// client has no other way to start its persistent session afresh. full says that the cluster refuses new sessions.
func (b *Book) NoteCleanSession(ctx context.Context, client command.SessionKey, full bool) {
	a := b.account(client.Tenant)
	if (full || a.isNear(ctx, sessions, a.Limits()[command.QuotaSessions])) && b.sessionOf(ctx, client).Persistent {
		b.claims.add(client, nil)
	}
}

// HadSession reports whether NoteCleanSession has found a persistent session of a client.
func (b *Book) HadSession(client command.SessionKey) bool { return b.claims.has(client, nil) }

// NearRetainedLimit reports whether a tenant is close to quota.retained_bytes, or to most retained messages.
func (b *Book) NearRetainedLimit(ctx context.Context, tenant string, most uint64) bool {
	a := b.account(tenant)
	return a.isNear(ctx, retained, most) || a.isNear(ctx, retainedBytes, a.Limits()[command.QuotaRetainedBytes])
}

// isNear reports whether less than a tenth of a limit is free. 0 is no limit.
func (a *account) isNear(ctx context.Context, f figure, limit uint64) bool {
	if limit == 0 {
		return false
	}
	used := a.usage(ctx, time.Now().Add(-countLasts))
	return *f.in(&used) >= limit-limit/10
}
