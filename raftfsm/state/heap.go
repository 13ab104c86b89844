package state

import (
	"container/heap"
	"slices"
)

// heapOrder is an empty type that orders the items of an indexedHeap. The order must be total, so that replicas agree.
type heapOrder[T any] interface {
	less(a, b T) bool
	// position is where an item keeps its index plus 1, or 0 while it is not in the heap.
	position(T) *int
}

// indexedHeap is a min-heap in which any item can be moved or removed in logarithmic time.
type indexedHeap[T any, O heapOrder[T]] []T

// update puts an item where its key wants it, or takes it out.
func (h *indexedHeap[T, O]) update(item T, wanted bool) {
	switch at := *h.order().position(item); {
	case wanted && at == 0:
		heap.Push(h, item)
	case wanted:
		heap.Fix(h, at-1)
	case at > 0:
		heap.Remove(h, at-1)
	}
}

// removeAll removes the items that match. For half of a large heap, that is several times faster than update.
func (h *indexedHeap[T, O]) removeAll(match func(T) bool) {
	all := *h
	*h = all[:0]
	for _, item := range all {
		if *h.order().position(item) = 0; !match(item) {
			h.Push(item)
		}
	}
	clear(all[len(*h):])
	heap.Init(h)
}

func (*indexedHeap[T, O]) order() (o O) { return o }

// The other methods implement heap.Interface.

func (h *indexedHeap[T, O]) Len() int           { return len(*h) }
func (h *indexedHeap[T, O]) Less(i, j int) bool { return h.order().less((*h)[i], (*h)[j]) }

func (h *indexedHeap[T, O]) Swap(i, j int) {
	items, o := *h, h.order()
	items[i], items[j] = items[j], items[i]
	*o.position(items[i]), *o.position(items[j]) = i+1, j+1
}

func (h *indexedHeap[T, O]) Push(item any) {
	*h = append(*h, item.(T))
	*h.order().position(item.(T)) = len(*h)
}

func (h *indexedHeap[T, O]) Pop() any {
	last := len(*h) - 1
	item := (*h)[last]
	*h.order().position(item) = 0
	*h = slices.Delete(*h, last, last+1)
	return item
}
