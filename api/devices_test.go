package api

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

const fakePSK = "c0ffeec0ffeec0ffeec0ffeec0ffee00"

// fakeDevices has one key, and accepts every change.
type fakeDevices struct{}

func (fakeDevices) ExportPSKs(context.Context, view.Query) (view.Page[view.UserPSK], error) {
	return view.Page[view.UserPSK]{Items: []view.UserPSK{{Name: "pump", PSK: fakePSK}}}, nil
}

func (fakeDevices) ImportPSKs(context.Context, view.PSKImport) (u view.ImportedUsers, _ error) {
	return
}

func (fakeDevices) PredefinedTopics(context.Context, bool) (t []view.PredefinedTopic, _ error) {
	return
}

func (fakeDevices) SetPredefinedTopic(context.Context, view.PredefinedTopic) (c view.ChangedTopic, _ error) {
	return
}

func (fakeDevices) RemovePredefinedTopic(context.Context, int) (c view.ChangedTopic, _ error) { return }

func TestOnlyAnAdministratorExportsKeysAndIsAudited(t *testing.T) {
	f := newFake()
	root, ops := "Bearer "+f.key(t, "root", "admin"), "Bearer "+f.key(t, "ops", "operator")
	url := serve(t, f) + base
	if resp, raw := call(t, "GET", url+"/psks", "", "Authorization", ops); resp.StatusCode != http.StatusForbidden {
		t.Errorf("an operator gets %d %s", resp.StatusCode, raw)
	}
	resp, raw := call(t, "GET", url+"/psks", "", "Authorization", root)
	if !strings.Contains(string(raw), fakePSK) || resp.Header.Get("Cache-Control") != "no-store" {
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
	url := serve(t, newFake()) + base
	for _, c := range []struct{ method, path, body string }{
		{"POST", "/users", `{"name":"a","psk":"KEY","typo":1}`},
		{"POST", "/users", `{"psk":"KEY"}`},
		{"PATCH", "/users/a", `{"psk":"KEY"`},
		{"PATCH", "/users/a", `{"psk":["KEY"]}`},
		{"POST", "/psks/import", `{"keys":[{"psk":"KEY"}]}`},
	} {
		body := strings.ReplaceAll(c.body, "KEY", fakePSK)
		resp, raw := call(t, c.method, url+c.path, body, "Content-Type", "application/json")
		if resp.StatusCode/100 != 4 || strings.Contains(string(raw), fakePSK) {
			t.Errorf("%s %s: %d %s", c.path, c.body, resp.StatusCode, raw)
		}
	}
}
