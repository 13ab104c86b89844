package api

import (
	"net/http"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

func TestRulesTakeIfMatch(t *testing.T) {
	url := serve(t, apitest.New()) + base + pathRules
	read, _ := call(t, "GET", url, "")
	for _, c := range []struct{ method, path, body string }{
		{"PUT", "", `{"rules":[]}`}, {"PATCH", "", `{"default":"deny"}`}, {"DELETE", "/1", ""},
		{"POST", "", `{"rule":{"allow":"all","topics":["a"]}}`},
	} {
		for tag, want := range map[string]int{read.Header.Get(headerETag): 200, "*": 200, `"6"`: 412} {
			req, err := http.NewRequest(c.method, url+c.path, strings.NewReader(c.body))
			if err != nil {
				t.Fatal(err)
			}
			req.Close, req.Header = true, http.Header{headerIfMatch: {tag}, "Content-Type": {"application/json"}}
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			if _ = resp.Body.Close(); resp.StatusCode != want || tag == "" {
				t.Errorf("%s with If-Match %s: %d, want %d", c.method, tag, resp.StatusCode, want)
			}
		}
	}
}

// A body with a mistake must neither empty the list nor make a rule for everybody.
func TestRulesRefuseDoubtfulBodies(t *testing.T) {
	url := serve(t, apitest.New()) + base + pathRules
	for _, body := range []string{`{}`, `{"rules":null}`, `{"rules":[{"allow":"all","user":["a"],"topics":["a"]}]}`} {
		if resp, answer := call(t, "PUT", url, body); resp.StatusCode != 422 {
			t.Errorf("%s: %d %s", body, resp.StatusCode, answer)
		}
	}
}
