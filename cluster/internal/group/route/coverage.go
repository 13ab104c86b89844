package route

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/router"
)

// coverage lists the distinct partial scopes of the dumps in a table. It is immutable, and each change
// allocates a new one, so Match can detect a change by comparing pointers.
type coverage struct{ scopes []*Scope }

func (c *coverage) covers(tenant string, topic []byte) bool {
	if c == nil {
		return true
	}
	for _, s := range c.scopes {
		if !s.Covers(tenant, topic) {
			return false
		}
	}
	return true
}

func (c *coverage) add(s *Scope) {
	if s.partial() && !slices.ContainsFunc(c.scopes, s.equal) {
		c.scopes = append(c.scopes, s)
	}
}

// Match returns the subscribers of a topic. complete is true if the dumps of all shards cover the topic.
// Otherwise only the shared subscriptions in the result are complete, and the rest must be looked up at a
// holder.
func (r *Table) Match(tenant string, topic []byte) (m *router.Match, complete bool) {
	for {
		c := r.coverage.Load()
		m = r.Table.Match(tenant, topic)
		if r.coverage.Load() == c { // or else a dump may have removed routes during the match
			return m, c.covers(tenant, topic)
		}
	}
}

// Complete reports whether the dumps of all shards cover a topic.
func (r *Table) Complete(tenant string, topic []byte) bool {
	return r.coverage.Load().covers(tenant, topic)
}

// resetLocked replaces the records of a shard with the dump that ends with f. Meanwhile the table covers only
// the topics that both the old and the new dump cover.
func (r *Table) resetLocked(s *shardRoutes, f *Frame) {
	if s.incoming.equal(s.scope) {
		r.Table.Reset(f.Shard, f.Index, s.parts)
		return
	}
	r.coverLocked(s.incoming)
	r.Table.Reset(f.Shard, f.Index, s.parts)
	s.scope = s.incoming
	if r.coverLocked(nil) == 1 { // the other shards have sent their dumps too
		r.Table.Compact()
	}
}

// coverLocked publishes the coverage of the table, narrowed to also. It returns the number of different scopes
// that the shards have.
func (r *Table) coverLocked(also *Scope) int {
	var distinct []*Scope
	c := new(coverage)
	for _, s := range r.Shards {
		if (s.known || s.scope != nil) && !slices.ContainsFunc(distinct, s.scope.equal) {
			distinct = append(distinct, s.scope)
			c.add(s.scope)
		}
	}
	c.add(also)
	r.coverage.Store(c)
	return len(distinct)
}
