package api

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

// TestIdempotencyKeyBeforeIfMatch: the first request has changed the object, so its ETag is another one when
// the caller asks again. He gets his answer, and not that somebody else was faster.
func TestIdempotencyKeyBeforeIfMatch(t *testing.T) {
	f := apitest.New()
	url := serve(t, f) + "/api/v1/nodes/n2"
	seen, _ := call(t, "GET", url, "")
	tag := seen.Header.Get(headerETag)
	drain := func(key string) (status int, replayed string) {
		resp, _ := call(t, "POST", url+"/drain", "", headerIfMatch, tag, headerIdempotency, key)
		return resp.StatusCode, resp.Header.Get(headerReplayed)
	}
	first, _ := drain("k")
	f.Cluster.Nodes[1].State = "draining"
	if again, replayed := drain("k"); first >= 300 || again != first || replayed != "true" {
		t.Errorf("first %d, then %d, replayed %q", first, again, replayed)
	}
	if other, _ := drain("other"); other != 412 {
		t.Errorf("another request for what the node was: %d", other)
	}
}
