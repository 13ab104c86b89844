package api

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

func TestDelayedSelectorReachesTheNodeInEveryStep(t *testing.T) {
	f := apitest.New()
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
	f.Mu.Lock()
	defer f.Mu.Unlock()
	const got = `[{"Filter":"a/#","ClientID":"c","Username":"u","MessageID":"m"}`
	if want := []string{got + "]", got + `,"",true]`, got + `,"rest",true]`}; !slices.Equal(f.Calls, want) {
		t.Errorf("got %q, want %q", f.Calls, want)
	}
}
