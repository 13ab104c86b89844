package admin_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestImportNamesWhatItLeavesOut(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		_, n := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.RetainedMaxMessages = 1 })
		retained := func(number uint32, topic string) view.ImportEntry {
			return view.ImportEntry{Number: number, Retained: &view.ImportMessage{Topic: topic, Payload: []byte("x")}}
		}
		out, err := n.ImportData(t.Context(), view.Import{Source: "s", Entries: []view.ImportEntry{
			{Session: &view.ImportSession{
				ClientID: "c", ExpiryS: 60,
				Subscriptions: []view.NewSubscription{{Filter: "a", QoS: 1}, {Filter: "#/a"}, {Filter: "$share/g/a"}, {Filter: "$stream/s"}},
				Messages: []view.ImportMessage{
					{Number: 1, Topic: "a", Properties: []byte{0xff}}, {Number: 2, Topic: "a", QoS: 1, State: view.ImportInbound, PacketID: 1},
					{Number: 3, Topic: "a", QoS: 1},
				},
			}},
			retained(1, "$SYS/a"), retained(2, "$delayed/5/a"), retained(3, "a/+"), retained(4, strings.Repeat("/", 2000)),
			{Number: 5, Session: &view.ImportSession{ClientID: strings.Repeat("c", 300), ExpiryS: 60}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		if r := out.Results[0]; r.Subscriptions != 1 || r.RefusedSubscriptions != 3 || r.Messages != 1 || r.RefusedMessages != 2 || len(r.Problems) != 5 {
			t.Errorf("the session: %+v", r)
		}
		for i, r := range out.Results[1:] {
			if r.Outcome != view.ImportRefused || len(r.Problems) != 1 {
				t.Errorf("entry %d: %+v", i+1, r)
			}
		}
		for code, entries := range map[string][]view.ImportEntry{
			view.CodeLimitExceeded: {retained(1, "a"), retained(2, "b")},
			view.CodeInvalid:       {retained(1, "a"), {Number: 2}},
		} {
			_, err := n.ImportData(t.Context(), view.Import{Source: "s", Entries: entries})
			if refusal, ok := errors.AsType[*view.Refusal](err); !ok || refusal.Code != code {
				t.Errorf("got %v, want %s", err, code)
			}
		}
	})
}

// importSession imports a session whose client ID is also the source.
func importSession(t *testing.T, n *cluster.Node, s view.ImportSession) view.ImportResult {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	s.ExpiryS = 3600
	out, err := n.ImportData(ctx, view.Import{Source: s.ClientID, Entries: []view.ImportEntry{{Session: &s}}})
	if err != nil {
		t.Errorf("import %s: %v", s.ClientID, err)
		return view.ImportResult{}
	}
	return out.Results[0]
}

func TestLargeImportDoesNotBlockOtherClients(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n, _ := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
		name := strings.Repeat("\U00010000", 65535)
		for i, want := range []string{view.ImportCreated, view.ImportRefused} {
			size := (i + 1) << 20
			s := view.ImportSession{ClientID: want, Username: name, Messages: []view.ImportMessage{{
				Number: 1, Topic: "t", QoS: 1, Publisher: name, Payload: make([]byte, command.LargePayload-1),
				Properties: bytes.Repeat([]byte("\x26\x00\x01k\x00\x02vv"), size/8),
			}}}
			for f := range size / 1024 {
				s.Subscriptions = append(s.Subscriptions, view.NewSubscription{Filter: fmt.Sprintf("%01000d", f)})
			}
			if got := importSession(t, n, s); got.Outcome != want || got.RefusedMessages != 0 {
				t.Errorf("%d bytes each of filters and properties: %+v, want %s", size, got, want)
			}
		}
		clustertest.Dial(t, n, "other", false, nil).Abort()
	})
}

// A device that has restarted begins again with packet ID 1.
func TestNewMessageUnderAnImportedPacketIDIsDelivered(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		_, n := clustertest.WithGateway(t, func(*cluster.Config) {})
		importSession(t, n, view.ImportSession{ClientID: "device", Messages: []view.ImportMessage{
			{Number: 1, Topic: "t", Payload: []byte("old"), QoS: 2, State: view.ImportInbound, PacketID: 1},
		}})
		in := new(clustertest.Inbox)
		watcher := clustertest.Dial(t, n, "watcher", false, in.OnMessage)
		defer watcher.Abort()
		clustertest.Subscribe(t, watcher, "t", 2)
		device := clustertest.Dial(t, n, "device", false, nil)
		defer device.Abort()
		clustertest.Publish(t, device, "t", "new", 2)
		in.WaitFor(t, "t=old", "t=new")
	})
}

func TestImportRefusesControlCharacters(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n, _ := clustertest.WithGateway(t, func(c *cluster.Config) { c.Session.RefuseControlCharacters = true })
		got := importSession(t, n, view.ImportSession{ClientID: "c", Messages: []view.ImportMessage{{Number: 1, Topic: "t\r", QoS: 1}}})
		if got.RefusedMessages != 1 {
			t.Errorf("%+v", got)
		}
	})
}

func TestImportDuringASplit(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		store, n := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
		session := func(i int) view.ImportSession {
			id := fmt.Sprint("c", i)
			return view.ImportSession{ClientID: id, Subscriptions: []view.NewSubscription{{Filter: id, QoS: 1}}, Messages: []view.ImportMessage{
				{Number: 1, Topic: id, QoS: 2, State: view.ImportSent, PacketID: 9}, {Number: 2, Topic: "in", QoS: 2, State: view.ImportInbound, PacketID: 9},
			}}
		}
		pub := clustertest.Dial(t, store, "pub", true, nil)
		defer pub.Abort()
		plan, err := store.SplitShard(t.Context(), 1, view.SplitOptions{AcceptPause: true})
		if err != nil {
			t.Fatal(err)
		}
		count := 0
		for ; count < 10 || count < 1000 && n.Groups.RoutedShards() == 1; count++ {
			importSession(t, n, session(count))
			clustertest.Publish(t, pub, session(count).ClientID, "live", 1)
			time.Sleep(20 * time.Millisecond)
		}
		clustertest.WaitOperation(t, store, plan.Operation.ID, view.OperationDone)
		for i := range count {
			again := importSession(t, n, session(i))
			if s, _, err := n.Session(t.Context(), session(i).ClientID, false); err != nil || s.InboxDepth != 2 || again.Outcome != view.ImportRepeated {
				t.Errorf("session %d: %+v, %v; its second import: %+v", i, s, err, again)
			}
		}
	})
}
