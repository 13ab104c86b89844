package api

import (
	"context"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (f *fakeNode) SelectDelayed(_ context.Context, sel view.DelayedSelector, _ view.Query) (p view.Page[view.DelayedMessage], _ error) {
	_ = f.called(sel)
	return p, f.err
}

// CancelSelectedDelayed takes two steps.
func (f *fakeNode) CancelSelectedDelayed(_ context.Context, sel view.DelayedSelector, after string, dryRun bool) (view.CancelledDelayed, error) {
	_ = f.called(sel, after, dryRun)
	return view.CancelledDelayed{Count: 2, NextCursor: map[string]string{"": "rest"}[after]}, f.err
}

func TestDelayedSelectorReachesTheNodeInEveryStep(t *testing.T) {
	f := newFake()
	url := serve(t, f)
	c, err := client.New(client.Options{Endpoints: []string{url}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseIdle()
	sel := view.DelayedSelector{Filter: "a/#", ClientID: "c", Username: "u", MessageID: "m"}
	if _, err := c.SelectDelayed(t.Context(), sel, client.ListOptions{}); err != nil {
		t.Error(err)
	}
	if n, err := c.CancelSelectedDelayed(t.Context(), sel, true); n.Count != 4 || err != nil {
		t.Errorf("cancelled %d, %v", n.Count, err)
	}
	for _, query := range []string{"filter=%23&user=", "filter=%23&cursor=x", "filter=%23&username=u"} {
		if resp, raw := call(t, "DELETE", url+base+"/delayed?"+query, ""); resp.StatusCode != 422 {
			t.Errorf("%s: %d %s", query, resp.StatusCode, raw)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	const got = `[{"Filter":"a/#","ClientID":"c","Username":"u","MessageID":"m"}`
	if want := []string{got + "]", got + `,"",true]`, got + `,"rest",true]`}; !slices.Equal(f.found, want) {
		t.Errorf("got %q, want %q", f.found, want)
	}
}
