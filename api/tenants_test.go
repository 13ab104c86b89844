package api

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

// A route of the whole cluster must not seem to be about one tenant.
func TestOnlySomeRoutesTakeATenant(t *testing.T) {
	url := serve(t, apitest.New()) + base
	for path, want := range map[string]int{
		"/users?tenant=a": 200, "/users?tenant=a&tenant=b": 422, "/settings?tenant=a": 422,
	} {
		if resp, body := call(t, "GET", url+path, ""); resp.StatusCode != want {
			t.Errorf("%s: %d %s, want %d", path, resp.StatusCode, body, want)
		}
	}
}
