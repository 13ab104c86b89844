package journal

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/flotilla-mqtt/flotilla/router"
)

// filter is a Query, prepared for testing records.
type filter struct {
	Query
	since, until int64
	wildcard     bool
	keys         []uint64 // the index has all of these for a matching record
	needle       []byte   // a block with a matching record contains this
	topic        []byte   // scratch space
}

func newFilter(q Query) (*filter, error) {
	f := &filter{Query: q, wildcard: router.HasWildcard(q.Topic)}
	f.since, f.until = q.bounds()
	f.Client, f.Kinds = cut(q.Client, maxField), cmp.Or(q.Kinds, ^Kinds(0))
	if f.wildcard {
		if err := router.CheckFilter(q.Topic, math.MaxUint16, math.MaxUint16); err != nil {
			return nil, fmt.Errorf("invalid topic filter: %w", err)
		}
	} else if f.Topic = cut(q.Topic, maxField); f.Topic != "" {
		f.keys, f.needle = append(f.keys, topicKey(f.Topic)), []byte(f.Topic)
	}
	if f.Client != "" {
		f.keys, f.needle = append(f.keys, clientKey(f.Client)), []byte(f.Client)
	}
	if q.Tenant != nil && *q.Tenant != "" {
		f.keys = append(f.keys, tenantKey(*q.Tenant))
	}
	return f, nil
}

// bounds returns the time range in Unix nanoseconds.
func (q *Query) bounds() (since, until int64) {
	until = math.MaxInt64
	if !q.Until.IsZero() {
		until = unixNano(q.Until)
	}
	return unixNano(q.Since), until
}

// unixNano limits a time to the years from 1970 to 2262.
func unixNano(t time.Time) int64 { return max(0, int64(t.Sub(time.Unix(0, 0)))) }

// overlaps reports whether a chunk has records of the right kinds and times.
func (f *filter) overlaps(c *chunk) bool {
	if c.kinds&f.Kinds == 0 || c.newest < f.since || c.oldest >= f.until {
		return false
	}
	if f.After == (Cursor{}) {
		return true
	}
	if f.Descending {
		return c.oldest <= f.After.At
	}
	return c.newest >= f.After.At
}

func (f *filter) selects(r *Record) bool {
	switch {
	case !f.Kinds.Has(r.Kind), r.At < f.since, r.At >= f.until, f.ID != 0 && r.ID != f.ID:
		return false
	case f.Tenant != nil && (r.Tenant != *f.Tenant || r.Flags&NoTenant != 0):
		return false
	case f.Client != "" && !f.names(r):
		return false
	case f.Topic != "" && r.Topic != f.Topic:
		if f.topic = append(f.topic[:0], r.Topic...); !f.wildcard || r.Topic == "" || !router.Matches(f.Topic, f.topic) {
			return false
		}
	}
	return f.Match == nil || f.Match(r)
}

// names reports whether the record has the client in the requested role.
func (f *filter) names(r *Record) bool {
	switch {
	case f.Role == AnyRole || !r.Kind.IsMessage():
		return r.Client == f.Client || r.Publisher == f.Client
	case f.Role == AsPublisher:
		return r.Publisher == f.Client || r.Kind == Published && r.Client == f.Client
	}
	return r.Kind != Published && r.Client == f.Client
}
