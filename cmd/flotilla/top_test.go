package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// rankingNode puts the selection that it receives into its results. Node n3 never answers.
type rankingNode struct{ paperNode }

func (rankingNode) SelectClients(_ context.Context, q view.Query, sel view.Selection) (view.Page[view.ClientInfo], error) {
	return view.Page[view.ClientInfo]{
		Items:   []view.ClientInfo{{ClientID: fmt.Sprintf("%d %s %q", q.Limit, sel.Sort, sel.Filters)}},
		Missing: []view.Unanswered{{Node: "n3", Reason: "did not answer"}},
	}, nil
}

func (rankingNode) MatchSessions(context.Context, view.Query, view.Selection, view.SessionSelector) (view.Page[view.Session], error) {
	return view.Page[view.Session]{}, view.Refuse(view.CodeInvalid, "use one of the valid fields")
}

func (rankingNode) Top(_ context.Context, limit int, by string) (view.Top, error) {
	return view.Top{
		NoisyClients:  []view.ClientInfo{{ClientID: "\x1b[2Jloud", Node: "n1", MessagesInRate: 1234.5}},
		BusyTopics:    []view.BusyTopic{{Topic: fmt.Sprint(by, "/", limit, "\n"), MessagesRate: 2.5}},
		SlowConsumers: []view.ClientInfo{{ClientID: "deaf", Node: "n2", State: view.ClientSlow, OldestUnackedS: 65}},
		Missing:       []view.Unanswered{{Node: "n3", Reason: "did not answer"}},
	}, nil
}

func TestTopAndSelectedLists(t *testing.T) {
	url := serveNode(t, rankingNode{newPaperNode(0)})
	for _, c := range []struct {
		args string
		code int
		want []string
	}{
		{"top --by bytes --limit 3", exitOK, []string{"n3 did not answer", `\x1b[2Jloud`, `bytes/3\n`, "estimated", "slow 1m5s"}},
		{"top --limit 0", exitUsage, []string{"use 1 to 100"}},
		{"client ls --sort -denied --filter username=a,b --filter inflight>1 --limit 5 --stale -o name", exitOK,
			[]string{`client/5 -denied ["username=a,b" "inflight>1"]`, "incomplete: node n3"}},
		{"client ls --sort -denied --filter node=n1 --limit 0 --stale -o name", exitOK, []string{`client/1000 ["node=n1"]`}},
		{"client ls --filter= --filter node=n1 --stale -o name", exitOK, []string{`["" "node=n1"]`}},
		{"client ls --sort -client_id --filter node=n1 --limit 5 --stale -o name", exitOK, []string{`client/1000 ["node=n1"]`}},
		{"client ls --filter node=n1 --stale", exitOK, []string{"CONNECTED 100"}}, // scripts read the last column
		{"client ls --filter node=n1 --stale -o wide", exitOK, []string{"CONNECTED STATE IN", "- - - - - 0 - -"}},
		{"client ls --filter node=n1", exitServer, []string{"node n3 did not answer"}},
		{"session ls --filter inflight=0 --filter client_id=b -o name", exitOK, []string{"session/b"}},
		{"session ls --filter inflight>0", exitUsage, []string{"use one of the valid fields"}},
	} {
		var out bytes.Buffer
		code := run(t.Context(), strings.Fields("flotilla "+c.args+" -e "+url), nil, &out, &out)
		for _, want := range c.want {
			if code != c.code || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
				t.Errorf("%s: exit code %d, want %d and %s in:\n%s", c.args, code, c.code, want, &out)
			}
		}
	}
}

func TestWatchIgnoresTheAgeOfASessionsMessage(t *testing.T) {
	const before = `{"client_id":"a","inflight":1,"oldest_unacked_s":3}`
	if !sameItem(view.Session{ClientID: "a", Inflight: 1, OldestUnackedS: 5}, before, nil) {
		t.Error("the passing of time counts as a change")
	}
	if sameItem(view.Session{ClientID: "a", Inflight: 1, OldestUnackedS: 31, Slow: true}, before, nil) {
		t.Error("becoming slow does not count as a change")
	}
}

func TestWatchIgnoresTheCountersOfAClient(t *testing.T) {
	before, err := json.Marshal(view.ClientInfo{ClientID: "a", State: view.ClientOK})
	if err != nil {
		t.Fatal(err)
	}
	if !sameItem(view.ClientInfo{ClientID: "a", State: view.ClientOK, BytesIn: 2}, string(before), nil) {
		t.Error("a ping counts as a change")
	}
	if sameItem(view.ClientInfo{ClientID: "a", State: view.ClientSlow}, string(before), nil) {
		t.Error("a new state does not count as a change")
	}
}
