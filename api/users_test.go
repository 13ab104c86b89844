package api

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// fakeRoster accepts every change. Its rules are at revision 7.
type fakeRoster struct{}

func (fakeRoster) Users(context.Context, view.Query) (p view.Page[view.User], _ error) { return }
func (fakeRoster) User(context.Context, string, bool) (u view.User, _ error)           { return }
func (fakeRoster) AddUser(context.Context, view.NewUser) (u view.ChangedUser, _ error) { return }
func (fakeRoster) RemoveUser(context.Context, string) (u view.ChangedUser, _ error)    { return }
func (fakeRoster) Rollout(context.Context) (r view.Rollout, _ error)                   { return }
func (fakeRoster) Covering(context.Context, string) []string                           { return nil }
func (fakeRoster) Restricts() bool                                                     { return false }

func (fakeRoster) ClearAuthorizer(context.Context, string, string) (view.ClearedAnswers, error) {
	return view.ClearedAnswers{Nodes: []string{}}, nil
}

func (fakeRoster) ChangeUser(context.Context, string, view.UserChange) (u view.ChangedUser, _ error) {
	return
}

func (fakeRoster) ImportUsers(context.Context, view.UserImport) (u view.ImportedUsers, _ error) {
	return
}

func (fakeRoster) Judge(context.Context, view.AccessQuestion, bool) (v view.AccessVerdict, _ error) {
	return
}

func (fakeRoster) Rules(context.Context, bool) (view.RuleList, error) {
	return view.RuleList{Revision: 7}, nil
}

func (fakeRoster) RemoveRule(_ context.Context, _ uint64, match func(uint64) bool) (r view.ChangedRules, err error) {
	if match != nil && !match(7) {
		err = view.Refuse(view.CodeVersionMismatch, "another revision")
	}
	return r, err
}

func (f fakeRoster) AddRule(ctx context.Context, _ view.NewRule, m func(uint64) bool) (view.ChangedRules, error) {
	return f.RemoveRule(ctx, 0, m)
}

func (f fakeRoster) ReplaceRules(ctx context.Context, _ view.RuleList, m func(uint64) bool) (view.ChangedRules, error) {
	return f.RemoveRule(ctx, 0, m)
}

func (f fakeRoster) SetRuleOptions(ctx context.Context, _ view.RuleOptions, m func(uint64) bool) (view.ChangedRules, error) {
	return f.RemoveRule(ctx, 0, m)
}

func TestRulesTakeIfMatch(t *testing.T) {
	url := serve(t, newFake()) + base + pathRules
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
	url := serve(t, newFake()) + base + pathRules
	for _, body := range []string{`{}`, `{"rules":null}`, `{"rules":[{"allow":"all","user":["a"],"topics":["a"]}]}`} {
		if resp, answer := call(t, "PUT", url, body); resp.StatusCode != 422 {
			t.Errorf("%s: %d %s", body, resp.StatusCode, answer)
		}
	}
}
