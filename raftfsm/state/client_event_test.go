package state_test

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

type clientEvent struct {
	Type, Client, User, Node, Reason string
	Epoch                            uint64
}

func eventRig(t *testing.T, set command.ShardSettings) *rig {
	set.ClientEvents = true
	return newRig(t, state.Options{Settings: set})
}

// clientEvents lists the events that wait, as +CLIENT:EPOCH for a connect and REASON:CLIENT:EPOCH for an end.
func (r *rig) clientEvents() string {
	var all []string
	for _, o := range r.s.Origins(0, 100) {
		var e clientEvent
		if err := json.Unmarshal(o.Message.Payload, &e); err != nil {
			r.t.Fatalf("%s: %v", o.Message.Payload, err)
		}
		if e.Type == "client.connected" {
			all = append(all, fmt.Sprintf("+%s:%d", e.Client, e.Epoch))
		} else {
			all = append(all, fmt.Sprintf("%s:%s:%d", e.Reason, e.Client, e.Epoch))
		}
	}
	return strings.Join(all, " ")
}

func TestKafkaGroupHasNoClientEvents(t *testing.T) {
	for level, want := range map[uint32]string{24: "+$kafka/g:1", 25: ""} {
		r := eventRig(t, command.ShardSettings{FeatureLevel: level})
		if r.do(conn("$kafka/g")); r.clientEvents() != want {
			t.Errorf("level %d: %q, want %q", level, r.clientEvents(), want)
		}
	}
}

func TestEachConnectionEndsOnce(t *testing.T) {
	end := command.AppendEndSession(nil, &command.EndSession{Key: key("a")})
	lost := command.AppendNodeLost(nil, &command.NodeLost{Node: "n1", Incarnation: 1})
	ref := command.SessionRef{SessionKey: key("a"), Epoch: 1}
	bye := command.AppendDisconnect(nil, &command.Disconnect{Ref: ref, Cause: "keep_alive"})
	clean := func(c *command.Connect) { c.CleanStart = true }
	late := func(c *command.Connect) { c.Since = 1 }
	for _, c := range []struct {
		cmds [][]byte
		want string
	}{
		{[][]byte{bye, bye, lost, end}, " keep_alive:a:1"},
		{[][]byte{bye, conn("a")}, " keep_alive:a:1 +a:2"},
		{[][]byte{lost, bye, end}, " node_lost:a:1"},
		{[][]byte{end, bye, lost}, " admin:a:1"},
		{[][]byte{conn("a"), bye}, " takeover:a:1 +a:2"},
		{[][]byte{conn("a", clean), bye}, " takeover:a:1 +a:2"},
		{[][]byte{conn("a", late)}, ""},
	} {
		for _, expiryS := range []uint32{0, 60} {
			r := eventRig(t, command.ShardSettings{})
			r.connect("a", func(c *command.Connect) { c.ExpiryS = expiryS })
			r.writeBack()
			r.restart()
			r.do(c.cmds...)
			r.writeBack()
			r.restart()
			if got := r.clientEvents(); got != "+a:1"+c.want {
				t.Errorf("expiry %d: %q, want +a:1%s", expiryS, got, c.want)
			}
		}
	}
	off := newRig(t, state.Options{})
	off.do(conn("a"), conn("a"), lost)
	if got := off.clientEvents(); got != "" {
		t.Errorf("without the setting: %s", got)
	}
}

// TestClientEventBytes: replicas of all versions must make the same bytes.
func TestClientEventBytes(t *testing.T) {
	const at, client = 1798177271216, "a/+#%\"\\\té"
	for reason, end := range map[string][]byte{
		"slow": command.AppendDisconnect(nil, &command.Disconnect{
			Ref: command.SessionRef{SessionKey: key(client), Epoch: 1}, Cause: "slow", At: at + 1,
		}),
		"admin":     command.AppendEndSession(nil, &command.EndSession{Key: key(client), At: at + 1}),
		"node_lost": command.AppendNodeLost(nil, &command.NodeLost{Node: "n1", Incarnation: 1, At: at + 1}),
	} {
		r := eventRig(t, command.ShardSettings{})
		r.connect(client, func(c *command.Connect) { c.Username, c.ConnectedAt = "ann", at })
		r.do(end)
		const who = `"node":"n1","client":"a/+#%\"\\\u0009é","epoch":1,"incarnation":1,"user":"ann"`
		all := r.s.Origins(0, 9)
		for i, want := range []string{
			`{"type":"client.connected","at":"2026-12-25T05:41:11.216Z",` + who + `}`,
			`{"type":"client.disconnected","at":"2026-12-25T05:41:11.217Z",` + who + `,"reason":"` + reason + `"}`,
		} {
			m := all[i].Message
			if string(m.Payload) != want || string(m.Topic) != `$SYS/clients/a%2F%2B%23%25"\%09é` || m.QoS != 1 ||
				m.ID.IsZero() || m.ID == all[1-i].Message.ID {
				t.Errorf("%s %s with QoS %d and id %s, want %s", m.Topic, m.Payload, m.QoS, m.ID, want)
			}
		}
	}
}

// TestClientEventBacklogIsBounded: while nothing is routed, connects succeed and their events are dropped.
func TestClientEventBacklogIsBounded(t *testing.T) {
	r := eventRig(t, command.ShardSettings{})
	long := strings.Repeat("\x01", math.MaxUint16)
	named := func(c *command.Connect) { c.Username = long }
	var ref command.SessionRef
	for range 200 {
		ref = r.connect(long, named)
	}
	first := r.s.Origins(0, 1)[0]
	if err := router.CheckTopic(first.Message.Topic, 1024, 3); err != nil || len(first.Encoded) > 448<<10 {
		t.Errorf("an event of %d bytes: %v", len(first.Encoded), err)
	}
	before := r.s.Stats()
	r.do(conn("b"), disc(ref, command.DisconnectLost, 0))
	if now := r.s.Stats(); now.Originated != before.Originated+1 || now.Dropped.InboxFull != before.Dropped.InboxFull+1 {
		t.Errorf("the connect must be dropped and the end kept: %+v, then %+v", before, now)
	}
	r.do(command.AppendOriginDone(nil, &command.OriginDone{Seqs: []command.Range{{From: 1, To: 999}}}), conn("c"))
	if got := r.clientEvents(); got != "+c:202" {
		t.Errorf("after the backlog: %q", got)
	}
}

func TestFullQueuesShedClientEvents(t *testing.T) {
	r := newShareRig(t, state.Options{Settings: command.ShardSettings{InboxMaxMessages: 2}})
	a := r.connect("a")
	r.do(sub(a, filters(1, "$SYS/clients/+", "$share/g/$SYS/clients/+")...), disc(a, command.DisconnectNormal, 0))
	r.carry()
	for range 5 {
		r.do(command.AppendPublish(nil, &command.Publish{
			Message: msg("$SYS/clients/b", "{}", 1), Flags: command.ToInboxes | command.ToShares,
		}))
	}
	if queue, dropped := r.s.Shares("", 1)[0].Queue, r.s.Stats().Dropped.InboxFull; queue != 2 || dropped != 6 {
		t.Errorf("%d events wait in the share, and %d were dropped", queue, dropped)
	}
}

func TestFullInboxEndsConnectionWithEvent(t *testing.T) {
	r := eventRig(t, command.ShardSettings{InboxMaxMessages: 1, InboxOverflow: command.OverflowEndSession})
	r.do(sub(r.connect("a"), filters(1, "x")...), pub("x", "1", 1), pub("x", "2", 1))
	if got := r.clientEvents(); got != "+a:1 inbox_full:a:1" {
		t.Error(got)
	}
}

// TestRestoreEndsConnectionsWithEvent: the end has the epoch of its connect, though a restore raises all epochs.
func TestRestoreEndsConnectionsWithEvent(t *testing.T) {
	src := eventRig(t, command.ShardSettings{})
	src.connect("a")
	src.writeBack()
	b := backupOf(t, src.s, src.st)
	r := eventRig(t, command.ShardSettings{})
	b.stage(r, 10)
	r.writeBack()
	r.one(command.OK, b.load())
	r.one(command.OK, step(command.RestoreOpen))
	if got := r.clientEvents(); got != "+a:1 node_lost:a:1" {
		t.Error(got)
	}
}
