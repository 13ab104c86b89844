package client

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// The link is cut, and site b has no quorum. If site a has lost its votes there, b was promoted before it failed.
func TestPromoteSiteRefusesIfTheOtherSiteWasPromoted(t *testing.T) {
	for groupsOfA, wantRefusal := range map[int]bool{0: true, 1: false, 3: false} {
		var promoted atomic.Bool
		serve := func(sites ...view.Site) string {
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPost {
					promoted.Store(true)
				}
				w.Header().Set("Content-Type", "application/json")
				_ = json.NewEncoder(w).Encode(view.SiteStatus{State: view.SitesNoQuorum, Groups: 3, Sites: sites})
			}))
			t.Cleanup(srv.Close)
			return srv.URL
		}
		c, err := New(Options{Endpoints: []string{
			serve(view.Site{Name: "a", Nodes: []string{"a1", "a2"}, Groups: 3, Promotable: true}, view.Site{Name: "b", Groups: 3}),
			serve(view.Site{Name: "a", Groups: groupsOfA}, view.Site{Name: "b", Nodes: []string{"b1"}, Groups: 3}),
		}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.CloseIdle)
		_, err = c.PromoteSite(t.Context(), "a", false)
		var refusal *Problem
		if errors.As(err, &refusal) != wantRefusal || promoted.Load() == wantRefusal {
			t.Errorf("site a votes in %d groups: promoted is %t, and the error is %v", groupsOfA, promoted.Load(), err)
		}
	}
}
