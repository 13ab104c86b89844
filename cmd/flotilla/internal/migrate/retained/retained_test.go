package retained

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func snapshot(t *testing.T, read func(context.Context) (*Snapshot, error)) *Snapshot {
	t.Helper()
	s, err := read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestReadIsCompleteOrSaysSo(t *testing.T) {
	for name, tc := range map[string]struct {
		broker   *fakeBroker
		filters  []string
		count    *int
		target   bool
		messages int
		complete bool
	}{
		"short queue":           {broker: &fakeBroker{statistics: true, queue: 10}, messages: 600, complete: true},
		"few filters":           {broker: &fakeBroker{statistics: true, queue: 10, filters: 8}, messages: 600, complete: true},
		"truncated at QoS 0":    {broker: &fakeBroker{statistics: true, burst: 599}, messages: 599},
		"truncated target":      {broker: &fakeBroker{statistics: true, burst: 599}, target: true, messages: 599},
		"stale count":           {broker: &fakeBroker{statistics: true, staleCount: 5}, messages: 600, complete: true},
		"stale count truncated": {broker: &fakeBroker{statistics: true, staleCount: 5, burst: 50}, messages: 50},
		"no count":              {broker: &fakeBroker{}, messages: 600},
		"given count":           {broker: &fakeBroker{queue: 10}, count: new(600), messages: 600, complete: true},
		"given count truncated": {broker: &fakeBroker{burst: 50}, count: new(600), messages: 50},
		"filter":                {broker: &fakeBroker{statistics: true}, filters: []string{"1/+"}, messages: 300, complete: true},
		"filter truncated":      {broker: &fakeBroker{statistics: true, burst: 50}, filters: []string{"1/+"}, messages: 50},
		"filters within the limit": {
			broker: &fakeBroker{statistics: true, burst: 300}, filters: []string{"0/#", "1/#"}, messages: 600, complete: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := tc.broker.with(600)
				if b.Count = tc.count; tc.filters != nil {
					b.Filters = tc.filters
				}
				read := b.ReadSource
				if tc.target {
					read = b.ReadTarget
				}
				s := snapshot(t, read)
				if s.Messages != tc.messages || s.Complete != tc.complete {
					t.Errorf("got %d, complete: %t (%s); want %d, %t", s.Messages, s.Complete, s.Reason, tc.messages, tc.complete)
				}
				for topic, m := range s.messages {
					if m.qos != 1 {
						t.Fatalf("%s has QoS %d, want 1", topic, m.qos)
					}
				}
			})
		})
	}
}

func TestCopyAccountsForEveryMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var old, cluster fakeBroker
		from, to := old.with(10), cluster.with(2)
		for _, word := range []string{"discard", "disconnect", "refuse", "differs", "changes", "expires", "lasts"} {
			old.put(word, word)
		}
		old.messages["expires"].HasExpiry, old.messages["expires"].Expiry = true, 5
		old.messages["lasts"].HasExpiry, old.messages["lasts"].Expiry = true, 1000
		cluster.put("differs", "other")
		target, source := snapshot(t, to.ReadTarget), snapshot(t, from.ReadSource)
		cluster.put("changes", "newer")
		time.Sleep(100 * time.Second)

		got, err := to.Copy(t.Context(), source, target, CopyOptions{Overwrite: true})
		want := Result{Copied: 9, Replaced: 1, Identical: 2, Kept: 1, Expired: 1, Failed: []Finding{
			{Topic: "discard"}, {Topic: "disconnect"}, {Topic: "refuse"},
		}}
		sameTopic := cmp.Comparer(func(a, b Finding) bool { return a.Topic == b.Topic })
		if diff := cmp.Diff(want, got, sameTopic); err != nil || diff != "" {
			t.Fatal(err, diff)
		}
		if got := string(cluster.messages["changes"].Payload); got != "newer" {
			t.Errorf("a client's change was replaced with %q", got)
		}
		if got := cluster.messages["lasts"].Expiry; got < 880 || got > 900 {
			t.Errorf("the copy expires in %d s, want a little under 900", got)
		}
	})
}

func TestCompareNamesEachDifference(t *testing.T) {
	later := time.Now().Add(time.Hour)
	source := &Snapshot{version: mqtt.V5, messages: map[string]*message{
		"missing": {}, "payload": {}, "qos": {}, "properties": {}, "expiry": {}, "expired": {expires: time.Now()},
		"equal": {props: []byte{1, 1, 3, 0, 1, 'x'}, expires: later},
	}}
	target := &Snapshot{messages: map[string]*message{
		"extra": {}, "payload": {payload: []byte("x")}, "qos": {qos: 1}, "properties": {props: []byte{1, 1}},
		"expiry": {expires: later}, "equal": {props: []byte{3, 0, 1, 'x', 1, 1}, expires: later.Add(time.Second)},
	}}
	var want []Finding
	for _, word := range []string{"expiry", "extra", "missing", "payload", "properties", "qos"} {
		want = append(want, Finding{word, word})
	}
	if diff := cmp.Diff(want, Compare(source, target, false)) + cmp.Diff(want[1:4], Compare(source, target, true)); diff != "" {
		t.Error(diff)
	}
}
