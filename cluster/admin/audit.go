package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cluster/wire"
)

const (
	// auditKept is how many entries a node keeps in memory. Older entries, and those from before a restart,
	// are only in the log of the process.
	auditKept = 1000
	// auditTarget bounds the path of an entry, and its subject.
	auditTarget = 1024
)

// auditRing is a ring of the newest entries of this node.
type auditRing struct {
	mu sync.Mutex
	// mu guards the fields below.
	seq  uint64
	last int64             // unix ms of the newest
	ring []view.AuditEntry // the oldest entry comes first
}

// record keeps an entry and drops an old one if there are too many.
func (b *auditRing) record(e view.AuditEntry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.seq++
	b.last = max(b.last, e.At.UnixMilli()) // ids keep their order even if the clock is set back
	e.ID = fmt.Sprintf("%013d-%s-%08d", b.last, e.Node, b.seq)
	e.Target = strings.Clone(e.Target[:min(len(e.Target), auditTarget)])
	e.Subject = strings.Clone(e.Subject[:min(len(e.Subject), auditTarget)])
	if b.ring = append(b.ring, e); len(b.ring) <= auditKept {
		return
	}
	// Those of tenants go first, unless they are among the newest: a tenant must not push out the operators'.
	i := max(0, slices.IndexFunc(b.ring[:auditKept*9/10], func(e view.AuditEntry) bool { return e.Tenant != "" }))
	b.ring = slices.Delete(b.ring, i, i+1)
}

// page returns the entries that are older than the id before, newest first.
func (b *auditRing) page(before string, limit int) []view.AuditEntry {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := []view.AuditEntry{}
	for i := range b.ring {
		e := &b.ring[len(b.ring)-1-i]
		if before != "" && e.ID >= before {
			continue
		}
		if len(out) == limit {
			break
		}
		out = append(out, *e)
	}
	return out
}

// auditQuery asks a node for a page.
type auditQuery struct {
	Before string `json:"before,omitempty"`
	Limit  int    `json:"limit"`
}

// RecordAudit keeps an entry of this node.
func (ad *Admin) RecordAudit(e view.AuditEntry) { ad.audit.record(e) }

// AuditLog lists the entries of all nodes that are up, newest first. It fails if a node does not answer. With
// q.Stale it leaves that node out instead.
func (ad *Admin) AuditLog(ctx context.Context, q view.Query) (view.Page[view.AuditEntry], error) {
	page := view.Page[view.AuditEntry]{Count: -1}
	var failed error
	ad.eachNodeUp(func(id string) func() {
		items, err := ad.auditOf(ctx, id, auditQuery{Before: q.After, Limit: q.Limit + 1})
		return func() {
			if err != nil && !q.Stale {
				failed = err
			}
			page.Items = append(page.Items, items...)
		}
	})
	if failed != nil {
		return page, failed
	}
	slices.SortFunc(page.Items, func(a, b view.AuditEntry) int { return strings.Compare(b.ID, a.ID) })
	if len(page.Items) > q.Limit {
		page.Items = page.Items[:q.Limit]
		page.Next = page.Items[q.Limit-1].ID
	}
	return page, nil
}

func (ad *Admin) auditOf(ctx context.Context, node string, q auditQuery) ([]view.AuditEntry, error) {
	if node == ad.NodeID {
		return ad.audit.page(q.Before, q.Limit), nil
	}
	items, err := ask.JSON[[]view.AuditEntry](ctx, ad.peers, node, wire.AskAudit, q, local.ErrUnreachable)
	if err != nil {
		return nil, err
	}
	return *items, nil
}

func (ad *Admin) answerAudit(raw []byte) ([]byte, error) {
	var q auditQuery
	if err := json.Unmarshal(raw, &q); err != nil {
		return nil, wire.ErrMalformed
	}
	return json.Marshal(ad.audit.page(q.Before, min(q.Limit, auditKept)))
}
