package report_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/report"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

const share = "$share/team/jobs/#"

// shardWith is shard 7 with session a, which has a will, two subscriptions and three messages, and with a
// share.
func shardWith(t *testing.T) *state.Shard {
	t.Helper()
	m := state.NewShard(7, state.Options{})
	if err := m.Load(statetest.NewMemStore()); err != nil {
		t.Fatal(err)
	}
	index := uint64(0)
	apply := func(cmd []byte) command.Result {
		t.Helper()
		index++
		batch := command.AppendBatch(nil, &command.BatchHeader{}, cmd)
		res, _, err := m.Apply(index, command.BuildEntry(nil, &command.Header{Time: 1_000_000, Proposal: index, Leader: "n1"}, batch))
		if err != nil {
			t.Fatal(err)
		}
		out, err := command.DecodeResults(res[0].Results, 1)
		if err != nil || out[0].Code != command.OK {
			t.Fatalf("entry %d: %+v, %v", index, out, err)
		}
		return out[0]
	}
	message := func(topic, payload string, qos byte) []byte {
		return (&command.Message{Topic: []byte(topic), Payload: []byte(payload), QoS: qos, PublishedAt: 2000}).Append(nil)
	}
	key := command.SessionKey{ClientID: "a"}
	res := apply(command.AppendConnect(nil, &command.Connect{
		Key: key, Node: "n1", Incarnation: 1, ExpiryS: 3600, ReceiveMax: 10, Version: 5,
		HasWill: true, Will: command.Will{Message: message("gone", "bye", 1), DelayS: 5},
	}))
	ref := command.SessionRef{SessionKey: key, Epoch: res.Epoch}
	apply(command.AppendSubscribe(nil, &command.Subscribe{Ref: ref, Subs: []command.Subscription{
		{Filter: "t", QoS: 2, NoLocal: true, RetainAsPublished: true, RetainHandling: 2, ID: 9}, {Filter: share, QoS: 2},
	}}))
	qos, seqs := []byte{2, 1, 1}, []uint64{}
	for i, payload := range []string{"one", "two", "three"} {
		apply(command.AppendPublish(nil, &command.Publish{Message: message("t", payload, qos[i]), Flags: command.ToInboxes}))
		page, err := m.Peek(ref, 0, 10, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		seqs = append(seqs, page.Deliveries[len(page.Deliveries)-1].Seq)
	}
	apply(command.AppendAck(nil, &command.Ack{Ref: ref, SentTo: seqs[1], Received: command.AppendSeq(nil, seqs[0])}))
	apply(command.AppendShareMember(nil, &command.ShareMember{
		Filter: share, Member: key, Event: command.ShareJoin, Epoch: res.Epoch, Node: "n1", Incarnation: 1, Room: 10,
		Sub: command.Subscription{QoS: 2}, Share: 1, Origin: command.OriginKey{Shard: 3, Seq: 1},
	}))
	return m
}

// wantJSON compares; want may have spaces between its tokens.
func wantJSON(t *testing.T, what string, got any, want string) {
	t.Helper()
	var tight bytes.Buffer
	if err := json.Compact(&tight, []byte(want)); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	raw, err := json.Marshal(got)
	if err != nil {
		t.Fatal(err)
	}
	if string(raw) != tight.String() {
		t.Errorf("%s:\n got %s\nwant %s", what, raw, tight.String())
	}
}

func TestReportsOfASession(t *testing.T) {
	m := shardWith(t)
	info, ok := m.Session(command.SessionKey{ClientID: "a"})
	if !ok {
		t.Fatal("no session")
	}
	wantJSON(t, "session", report.Session(m.ID(), &info), `{
		"client_id": "a", "durable": true, "connected": true, "owner": "n1", "epoch": 1, "shard": 7,
		"expiry_s": 3600, "expires_at": null, "subscriptions": 2, "inbox_depth": 3, "inbox_bytes": 28, "inflight": 1
	}`)
	wantJSON(t, "in flight", report.Inflight(m, &info), `2`)
	wantJSON(t, "will", report.Will(info.Will), `{"topic": "gone", "qos": 1, "retain": false, "payload_bytes": 3, "delay_s": 5}`)
	wantJSON(t, "no will", report.Will(nil), `null`)
	wantJSON(t, "subscriptions", report.Subscriptions(m, "", "a"), `[
		{"client_id": "a", "filter": "$share/team/jobs/#", "qos": 2, "share": "team", "options": ""},
		{"client_id": "a", "filter": "t", "qos": 2, "share": "", "options": "nl,rap,rh=2,id=9"}
	]`)
	wantJSON(t, "subscriptions of nobody", report.Subscriptions(m, "", "b"), `[]`)
	inbox, err := report.Inbox(m, &info, 10)
	if err != nil {
		t.Fatal(err)
	}
	wantJSON(t, "inbox", inbox, `[
		{"seq": 1, "topic": "", "qos": 2, "retain": false, "state": "received", "payload": null,
			"published_at": null, "expires_at": null},
		{"seq": 2, "topic": "t", "qos": 1, "retain": false, "state": "sent", "payload": "dHdv", "payload_bytes": 3,
			"published_at": "1970-01-01T00:00:02Z", "expires_at": null},
		{"seq": 3, "topic": "t", "qos": 1, "retain": false, "state": "queued", "payload": "dGhyZWU=", "payload_bytes": 5,
			"published_at": "1970-01-01T00:00:02Z", "expires_at": null}
	]`)
	wantJSON(t, "message", inbox[2].View(), `{
		"seq": 3, "topic": "t", "qos": 1, "retain": false, "state": "queued", "payload_bytes": 5,
		"payload_base64": "dGhyZWU=", "published_at": "1970-01-01T00:00:02Z", "expires_at": null
	}`)
	if first, err := report.Inbox(m, &info, 1); err != nil || len(first) != 1 {
		t.Errorf("one message: %v, %v", first, err)
	}
}

func TestSharesGoOnBehindTheCursor(t *testing.T) {
	m := shardWith(t)
	page := report.Shares(m, m.ID(), "", 1)
	wantJSON(t, "shares", page, `{
		"items": [{
			"name": "team", "filter": "jobs/#", "shard": 7, "queue": 0, "queue_bytes": 0, "assigned": 0,
			"strategy": "round_robin", "keep_s": 0, "expires_at": null,
			"members": [{"client_id": "a", "online": true, "node": "n1", "room": 10, "assigned": 0, "qos": 2}]
		}],
		"cursors": ["\u0000$share/team/jobs/#"], "numbers": [2], "more": true
	}`)
	if len(page.Cursors) != 1 {
		t.Fatal("no cursor")
	}
	wantJSON(t, "behind them", report.Shares(m, m.ID(), page.Cursors[0], 1), `{"items": null, "cursors": null, "more": false}`)
}
