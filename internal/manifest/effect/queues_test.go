package effect

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

func TestReservationNamesTheMembersThatItExcludes(t *testing.T) {
	post := func(path, body string) view.Change {
		return view.Change{Method: http.MethodPost, Path: base + path, Body: json.RawMessage(body)}
	}
	declare := post("/shares", `{"name":"q","filter":"t"}`)
	reserve := view.Change{Method: http.MethodPatch, Path: base + "/shares/q", Body: json.RawMessage(`{"reserve":true}`)}
	allowAnn := post("/acls", `{"rule":{"allow":"subscribe","users":["ann"],"topics":["$share/q/t"]}}`)
	const share = `{"name":"q","filter":"t","members":[{"client_id":"a"},{"client_id":"b"}]`
	for name, c := range map[string]struct {
		changes   []view.Change
		path, has string
		want      string
	}{
		"declaration":   {changes: []view.Change{declare}, want: "2 (a, b)"},
		"group":         {changes: []view.Change{post("/shares", `{"name":"q","stream":"s"}`)}, want: "2 (a, b)"},
		"reservation":   {changes: []view.Change{reserve}, want: "2 (a, b)"},
		"with a rule":   {changes: []view.Change{reserve, allowAnn}, want: "1 (b)"},
		"repeated":      {changes: []view.Change{declare}, path: "shares/q", has: share + `,"declared":{}}`},
		"default allow": {changes: []view.Change{declare}, path: "acls", has: `{"default":"allow"}`},
		"reserved":      {changes: []view.Change{reserve}, path: "acls", has: `{"default":"deny","reserved_queues":["$share/q/t"]}`},
		"old level":     {changes: []view.Change{declare}, path: "status", has: `{"feature_level":25}`},
	} {
		bodies := map[string]string{
			"status": `{"feature_level":26}`, "acls": `{"default":"deny","rules":[{"allow":"all","topics":["t"]}]}`,
			"streams/s": `{"filter":"t"}`, "shares/q": share + `}`, "sessions": `{}`, "users": `{}`, "users/ann": `{}`,
			"sessions/a": `{"client_id":"a","username":"ann"}`, "sessions/b": `{"client_id":"b"}`,
		}
		bodies[c.path] = c.has
		got, err := Ask(t.Context(), oldNode(t, bodies), c.changes...)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		e := got[0].Effects
		if c.want == "" && len(e) > 0 || c.want != "" && !strings.Contains(fmt.Sprint(e), "true members that get no more messages: "+c.want) {
			t.Errorf("%s: got %v, want %q", name, e, c.want)
		}
	}
}

func TestDeniedWorker(t *testing.T) {
	api := oldNode(t, map[string]string{"users/ann": `{"name":"ann","groups":["day"]}`})
	rule := view.Rule{Allow: "subscribe", Users: []string{"ann"}, Groups: []string{"night"}, Topics: []string{"$share/q/t", "t"}}
	for _, c := range []struct {
		earlier view.Rule
		want    string
	}{
		{view.Rule{Deny: "all", Topics: []string{"#"}}, "ann"},
		{view.Rule{Deny: "all", Topics: []string{"$share/q/#"}}, "ann"},
		{view.Rule{Deny: "all", Groups: []string{"day"}, Topics: []string{"t"}}, "ann"},
		{view.Rule{Deny: "all", Groups: []string{"night"}, Topics: []string{"t"}}, "group:night"},
		{view.Rule{Deny: "publish", Topics: []string{"#"}}, ""},
		{view.Rule{Deny: "all", Users: []string{"bob"}, Topics: []string{"#"}}, ""},
	} {
		list := view.RuleList{RuleOptions: view.RuleOptions{Default: "deny"}, Rules: []view.Rule{c.earlier}}
		got, err := DeniedWorker(t.Context(), api, list, rule, "$share/q/t")
		if name, _, _ := strings.Cut(got, " "); err != nil || name != c.want {
			t.Errorf("%v: got %q, %v", c.earlier, got, err)
		}
	}
}
