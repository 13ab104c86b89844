package api

import (
	"net/http"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

func TestOnlyAnAdministratorExportsKeysAndIsAudited(t *testing.T) {
	f := apitest.New()
	root, ops := "Bearer "+f.Key(t, "root", "admin"), "Bearer "+f.Key(t, "ops", "operator")
	url := serve(t, f) + base
	if resp, raw := call(t, "GET", url+"/psks", "", "Authorization", ops); resp.StatusCode != http.StatusForbidden {
		t.Errorf("an operator gets %d %s", resp.StatusCode, raw)
	}
	resp, raw := call(t, "GET", url+"/psks", "", "Authorization", root)
	if !strings.Contains(string(raw), apitest.PSK) || resp.Header.Get("Cache-Control") != "no-store" {
		t.Errorf("an administrator gets %s with %v", raw, resp.Header)
	}
	_, raw = call(t, "GET", url+"/audit?fields=action,result,subject", "", "Authorization", root)
	const want = `{"items":[{"action":"export-psks","result":"ok","subject":"1 keys"},` +
		`{"action":"export-psks","result":"denied"}]`
	if !strings.HasPrefix(string(raw), want) {
		t.Errorf("the audit log has %s, want %s", raw, want)
	}
}

func TestAValidationErrorRepeatsNoKey(t *testing.T) {
	url := serve(t, apitest.New()) + base
	for _, c := range []struct{ method, path, body string }{
		{"POST", "/users", `{"name":"a","psk":"KEY","typo":1}`},
		{"POST", "/users", `{"psk":"KEY"}`},
		{"PATCH", "/users/a", `{"psk":"KEY"`},
		{"PATCH", "/users/a", `{"psk":["KEY"]}`},
		{"POST", "/psks/import", `{"keys":[{"psk":"KEY"}]}`},
	} {
		body := strings.ReplaceAll(c.body, "KEY", apitest.PSK)
		resp, raw := call(t, c.method, url+c.path, body, "Content-Type", "application/json")
		if resp.StatusCode/100 != 4 || strings.Contains(string(raw), apitest.PSK) {
			t.Errorf("%s %s: %d %s", c.path, c.body, resp.StatusCode, raw)
		}
	}
}
