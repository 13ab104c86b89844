package main

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// A paperNode knows the client a; the others are not there.

func (paperNode) KickClient(_ context.Context, id string, code byte) (string, bool, error) {
	return fmt.Sprintf("n%d", code), id == "a", nil
}

func (paperNode) EndSession(_ context.Context, id string) (bool, error) { return id == "a", nil }

func (paperNode) EndShare(_ context.Context, name, filter string) error {
	if filter == "jobs/#" {
		return view.Refuse(view.CodeConflict, "share %q has members", name)
	}
	return nil
}

func (paperNode) SessionInbox(_ context.Context, id string, limit int, _ bool) ([]view.InboxMessage, bool, error) {
	if id != "a" {
		return nil, false, nil
	}
	all := []view.InboxMessage{{Seq: 1, Topic: "t/1", QoS: 1, State: "sent", PayloadBytes: 4}, {Seq: 2, Topic: "t/2", QoS: 2, State: "queued"}}
	return all[:min(limit, 2)], true, nil
}

func (paperNode) Shares(_ context.Context, q view.Query) (view.Page[view.Share], error) {
	n1 := "n1"
	page := view.Page[view.Share]{Count: -1}
	for _, filter := range []string{"jobs/#", "logs/#"} {
		s := view.Share{Name: "workers", Filter: filter, Strategy: "sticky", KeepS: 7 * 86400, Shard: 1, Queue: 7, Assigned: 2, Members: []view.ShareMember{
			{ClientID: "a", Online: true, Node: &n1, Room: 64, Assigned: 2, QoS: 1}, {ClientID: "b", QoS: 2},
		}}
		if (q.Name == "" || q.Name == s.Name) && (q.Filter == "" || q.Filter == filter) {
			page.Items = append(page.Items, s)
		}
	}
	return page, nil
}

func (paperNode) RetainedMessage(_ context.Context, topic string, _ bool) (view.RetainedMessage, bool, error) {
	if topic != "t/1" {
		return view.RetainedMessage{}, false, nil
	}
	return view.RetainedMessage{Retained: view.Retained{Topic: topic, QoS: 1, PayloadBytes: 4}, PayloadBase64: "MjEuNQ=="}, true, nil
}

func (paperNode) DeleteRetained(_ context.Context, filter string, dryRun, _ bool) (view.Deleted, error) {
	if filter == "none" {
		return view.Deleted{DryRun: dryRun}, nil
	}
	return view.Deleted{DryRun: dryRun, Count: 3, Topics: []string{"t/1", "t/2"}}, nil
}

func (paperNode) Alarms(context.Context) []view.Alarm {
	return []view.Alarm{{Name: "disk_low", Node: "n2", Detail: "12 bytes are free", Since: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)}}
}
