// Package rank filters, sorts and pages a list that is spread over nodes or shards.
//
// Each part of the list offers its items to a Best, which keeps only those of the requested page. The node that
// serves the request offers their results to another Best. A page therefore costs one pass over the items, and
// memory for twice its size. Its position is the sort key of its last item, so it stays valid while items come
// and go.
//
// The package depends only on api/view. It has no goroutines and no locks.
package rank
