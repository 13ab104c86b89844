package tree

import (
	"iter"
	"strings"
)

// Map is one version of a map with ordered keys. It is immutable. The zero value is empty.
type Map[V any] struct {
	root *node[V]
	size int
}

// Entry is a key with its value.
type Entry[V any] struct {
	Key   string
	Value V
}

type node[V any] struct {
	Entry[V]
	left, right *node[V]
	levels      int32
	count       int32 // of the subtree
}

// FromSorted makes a map in linear time. The keys must rise strictly.
func FromSorted[V any](entries []Entry[V]) Map[V] { return Map[V]{build(entries), len(entries)} }

func build[V any](entries []Entry[V]) *node[V] {
	if len(entries) == 0 {
		return nil
	}
	mid := len(entries) / 2
	return join(build(entries[:mid]), entries[mid], build(entries[mid+1:]))
}

// Len returns the number of keys.
func (m Map[V]) Len() int { return m.size }

// Get returns the value of a key.
func (m Map[V]) Get(key string) (v V, ok bool) {
	for n := m.root; n != nil; {
		switch strings.Compare(key, n.Key) {
		case 0:
			return n.Value, true
		case -1:
			n = n.left
		default:
			n = n.right
		}
	}
	return v, false
}

// Rank returns the number of keys below a key, in logarithmic time.
func (m Map[V]) Rank(key string) (below int) {
	for n := m.root; n != nil; {
		if n.Key < key {
			below += int(n.left.len()) + 1
			n = n.right
		} else {
			n = n.left
		}
	}
	return below
}

// With returns a map in which the key has the value.
func (m Map[V]) With(key string, v V) Map[V] {
	if _, ok := m.Get(key); !ok {
		m.size++
	}
	return Map[V]{m.root.with(Entry[V]{key, v}), m.size}
}

// Without returns a map that lacks the key.
func (m Map[V]) Without(key string) Map[V] {
	if _, ok := m.Get(key); !ok {
		return m
	}
	return Map[V]{m.root.without(key), m.size - 1}
}

// From gives the entries whose keys are at or above a key, in order.
func (m Map[V]) From(key string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) { m.root.walk(key, yield) }
}

func (n *node[V]) walk(from string, yield func(string, V) bool) bool {
	if n == nil {
		return true
	}
	if n.Key >= from && (!n.left.walk(from, yield) || !yield(n.Key, n.Value)) {
		return false
	}
	return n.right.walk(from, yield)
}

func (n *node[V]) with(e Entry[V]) *node[V] {
	switch {
	case n == nil:
		return join(nil, e, nil)
	case e.Key < n.Key:
		return balance(n.left.with(e), n.Entry, n.right)
	case e.Key > n.Key:
		return balance(n.left, n.Entry, n.right.with(e))
	}
	return join(n.left, e, n.right)
}

// without removes a key that the subtree has.
func (n *node[V]) without(key string) *node[V] {
	switch {
	case key < n.Key:
		return balance(n.left.without(key), n.Entry, n.right)
	case key > n.Key:
		return balance(n.left, n.Entry, n.right.without(key))
	case n.right == nil:
		return n.left
	}
	next := n.right
	for next.left != nil {
		next = next.left
	}
	return balance(n.left, next.Entry, n.right.without(next.Key))
}

func (n *node[V]) len() int32 {
	if n == nil {
		return 0
	}
	return n.count
}

func (n *node[V]) height() int32 {
	if n == nil {
		return 0
	}
	return n.levels
}

func join[V any](l *node[V], e Entry[V], r *node[V]) *node[V] {
	return &node[V]{Entry: e, left: l, right: r, levels: max(l.height(), r.height()) + 1, count: l.len() + r.len() + 1}
}

// balance joins two subtrees whose heights differ by two at most.
func balance[V any](l *node[V], e Entry[V], r *node[V]) *node[V] {
	switch lean := l.height() - r.height(); {
	case lean > 1 && l.left.height() >= l.right.height():
		return join(l.left, l.Entry, join(l.right, e, r))
	case lean > 1:
		return join(join(l.left, l.Entry, l.right.left), l.right.Entry, join(l.right.right, e, r))
	case lean < -1 && r.right.height() >= r.left.height():
		return join(join(l, e, r.left), r.Entry, r.right)
	case lean < -1:
		return join(join(l, e, r.left.left), r.left.Entry, join(r.left.right, r.Entry, r.right))
	}
	return join(l, e, r)
}
