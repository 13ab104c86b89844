package timeline

import (
	"cmp"
	"context"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
)

// ClientHistory returns a page of the timeline of one client ID in the tenant of ctx. Errors: *view.Refusal.
func (s *Service) ClientHistory(ctx context.Context, f view.HistoryFilter) (view.ClientHistory, error) {
	if f.Client == "" {
		return view.ClientHistory{}, view.Refuse(view.CodeInvalid, "specify a client ID")
	}
	tenant := view.TenantOf(ctx)
	f.Order = cmp.Or(f.Order, view.OrderOldest)
	c, err := openCursor("client", tenant, &f, s.now())
	if err != nil {
		return view.ClientHistory{}, err
	}
	done, err := s.admit(ctx)
	if err != nil {
		return view.ClientHistory{}, err
	}
	defer done()
	q := newQuestion(&f, c, &tenant)
	q.Own = true
	if f.NoMessages {
		q.Query.Kinds = journal.ClientKinds | journal.KindsOf(journal.Event, journal.Omitted)
	}
	r := s.newRequest()
	page := r.search(ctx, q, c.After)
	out := view.ClientHistory{Client: f.Client, Records: describeAll(page.entries), Coverage: r.coverage(ctx, c, &page)}
	if !f.NoMessages {
		s.noteExclusion(&out.Coverage, tenant)
	}
	return out, nil
}

// newQuestion asks for one page of the cursor's time range.
func newQuestion(f *view.HistoryFilter, c cursor, tenant *string) question {
	return question{Client: []byte(f.Client), Query: journal.Query{
		Tenant: tenant, Since: c.Since, Until: c.end(), Descending: f.Order == view.OrderNewest,
		Limit: min(cmp.Or(f.Limit, journal.DefaultLimit), journal.MaxLimit),
	}}
}
