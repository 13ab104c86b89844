package api

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// What operators do to a fakeNode concerns the client dev/1; everything else is
// not found.

func (f *fakeNode) KickClient(_ context.Context, id string, code byte) (string, bool, error) {
	f.kicked = append(f.kicked, code)
	return "n1", id == "dev/1", f.err
}

func (f *fakeNode) EndSession(_ context.Context, id string) (bool, error) {
	return id == "dev/1", f.err
}

func (f *fakeNode) EndShare(context.Context, string, string) error { return f.err }

func (f *fakeNode) SessionInbox(_ context.Context, id string, limit int, _ bool) ([]view.InboxMessage, bool, error) {
	if id != "dev/1" {
		return nil, false, nil
	}
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	all := []view.InboxMessage{
		{Seq: 4, Topic: "a/b", QoS: 1, State: "sent", PayloadBytes: 1, PayloadBase64: "eA==", PublishedAt: &at},
		{Seq: 5, Topic: "a/c", QoS: 2, State: "queued", PublishedAt: &at, ExpiresAt: &at},
	}
	return all[:min(limit, len(all))], true, f.err
}

func (f *fakeNode) Shares(_ context.Context, q view.Query) (view.Page[view.Share], error) {
	n1 := "n1"
	page := view.Page[view.Share]{Count: -1}
	for _, s := range []view.Share{
		{Name: "g", Strategy: "sticky", KeepS: 60, Filter: "a/#", Shard: 2, Queue: 3, QueueBytes: 96, Assigned: 1, Members: []view.ShareMember{
			{ClientID: "dev/1", Online: true, Node: &n1, Room: 64, Assigned: 1, QoS: 1}, {ClientID: "dev/2", Room: 10},
		}},
		{Name: "two", Filter: "x", Members: []view.ShareMember{}}, {Name: "two", Filter: "y", Members: []view.ShareMember{}},
	} {
		if (q.Name == "" || q.Name == s.Name) && (q.Filter == "" || q.Filter == s.Filter) && len(page.Items) < q.Limit {
			page.Items = append(page.Items, s)
		}
	}
	return page, f.err
}

func (f *fakeNode) RetainedMessage(_ context.Context, topic string, _ bool) (view.RetainedMessage, bool, error) {
	f.found = append(f.found, topic)
	for _, r := range f.retained {
		if r.Topic == topic {
			return view.RetainedMessage{Retained: r, PayloadBase64: "MjEuNQ==", Properties: view.Properties{ContentType: "text/plain"}}, true, f.err
		}
	}
	return view.RetainedMessage{}, false, nil
}

func (f *fakeNode) DeleteRetained(_ context.Context, filter string, dryRun, _ bool) (view.Deleted, error) {
	if filter == "none" {
		return view.Deleted{DryRun: dryRun}, f.err
	}
	return view.Deleted{DryRun: dryRun, Count: 1, Topics: []string{"a/b"}}, f.err
}

func (f *fakeNode) Alarms(context.Context) []view.Alarm {
	return []view.Alarm{{Name: "disk_low", Node: "n1", Detail: "12 bytes are free", Since: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)}}
}
