package state_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func asCommand(m *command.Message) { m.Command, m.HasExpiry, m.Expiry = true, true, 60 }

// commandTo queues a command that expires after a minute. Its payload is its ID.
func commandTo(client, id string, edit ...func(*command.DeviceCommand)) []byte {
	c := &command.DeviceCommand{Key: key(client), ID: id, Message: msg("do", id, 1, asCommand)}
	for _, e := range edit {
		e(c)
	}
	return command.AppendDeviceCommand(nil, c)
}

func cancelled(c *command.DeviceCommand) { c.Message = nil }
func refuseNew(c *command.DeviceCommand) { c.RefuseNew = true }
func windowOfOne(c *command.Connect)     { c.ReceiveMax = 1 }

func carrying(m []byte) func(*command.DeviceCommand) {
	return func(c *command.DeviceCommand) { c.Message = m }
}

func outcomeOf(ref command.SessionRef, o command.DeviceOutcome) []byte {
	return command.AppendAck(nil, &command.Ack{Ref: ref, SentTo: o.Seq, Commands: []command.DeviceOutcome{o}})
}

// receipts lists the receipts of a client as ID:STATE, followed by a reason or a code. It checks that the session
// queue has exactly the pending commands.
func (r *rig) receipts(client string) string {
	r.t.Helper()
	var all, pending, queued []string
	for _, c := range r.s.Receipts(key(client), "", 1000) {
		text := c.ID + ":" + c.State.String()
		switch c.State {
		case command.Pending:
			pending = append(pending, c.ID)
		case command.Delivered:
			text += fmt.Sprint("/", c.Code)
		default:
			text += "/" + c.Reason
		}
		all = append(all, text)
	}
	if in, ok := r.s.Session(key(client)); ok {
		for _, d := range r.fetch(command.SessionRef{SessionKey: in.Key, Epoch: in.Epoch}) {
			if d.Msg.Command {
				queued = append(queued, string(d.Msg.Payload))
			}
		}
	}
	if slices.Sort(queued); !slices.Equal(pending, queued) {
		r.t.Fatalf("%s has the receipts %v, but its queue has %v", client, all, queued)
	}
	return strings.Join(all, " ")
}

// wantReceipts checks a client's receipts and the ledger, before and after a reload.
func (r *rig) wantReceipts(client, want string) {
	r.t.Helper()
	usage := r.s.Usage("")
	for range 2 {
		if got := r.receipts(client); got != want || r.s.Usage("") != usage {
			r.t.Fatalf("receipts %q with the usage %+v, want %q with %+v", got, r.s.Usage(""), want, usage)
		}
		checkLedger(r.t, r.s)
		r.checkStore()
		r.reload()
	}
}

func (r *rig) tickAfter(ms int64) {
	r.now += ms
	r.do(tick)
}

// The client has a window of one, so its connection may have sent x, and cannot have sent y.
func TestReceiptStates(t *testing.T) {
	ref, next := command.SessionRef{SessionKey: key("a"), Epoch: 1}, command.SessionRef{SessionKey: key("a"), Epoch: 2}
	var (
		expire   []byte // stands for a Tick after a minute
		cancelX  = commandTo("a", "x", cancelled)
		cancelY  = commandTo("a", "y", cancelled)
		puback   = outcomeOf(ref, command.DeviceOutcome{Seq: 1})
		tooLarge = command.DeviceOutcome{Seq: 1, Dropped: "too_large"}
		again    = conn("a", windowOfOne)
		lost     = command.AppendNodeLost(nil, &command.NodeLost{Node: "n1", Incarnation: 1})
		end      = command.AppendEndSession(nil, &command.EndSession{Key: key("a")})
		clean    = conn("a", func(c *command.Connect) { c.CleanStart = true })
	)
	both := func(reason string) string { return "x:unconfirmed/" + reason + " y:undelivered/" + reason }
	for name, c := range map[string]struct {
		steps [][]byte
		want  string
	}{
		"sent":               {[][]byte{ack(ref, 1)}, "x:pending y:pending"},
		"PUBACK":             {[][]byte{puback}, "x:delivered/0 y:pending"},
		"refusing PUBACK":    {[][]byte{outcomeOf(ref, command.DeviceOutcome{Seq: 1, Code: 135})}, "x:delivered/135 y:pending"},
		"stale PUBACK":       {[][]byte{again, puback}, "x:pending y:pending"},
		"late PUBACK":        {[][]byte{cancelX, puback}, "x:unconfirmed/cancelled y:pending"},
		"late cancellation":  {[][]byte{puback, cancelX, cancelY}, "x:delivered/0 y:unconfirmed/cancelled"},
		"dropped":            {[][]byte{outcomeOf(ref, tooLarge)}, "x:undelivered/too_large y:pending"},
		"dropped on resend":  {[][]byte{again, outcomeOf(next, tooLarge)}, "x:unconfirmed/too_large y:pending"},
		"cancelled":          {[][]byte{cancelX, cancelY}, both("cancelled")},
		"cancelled, unsent":  {[][]byte{disc(ref, command.DisconnectNormal, 0), cancelX}, "x:undelivered/cancelled y:pending"},
		"cancelled, lost":    {[][]byte{lost, cancelY, cancelX}, both("cancelled")},
		"expired":            {[][]byte{expire}, both("expired")},
		"expired, offline":   {[][]byte{disc(ref, command.DisconnectLost, 1), expire}, both("expired")},
		"purged":             {[][]byte{ack(ref, 0, 1, 2)}, both("purged")},
		"session ended":      {[][]byte{end}, both("session_ended")},
		"clean start":        {[][]byte{clean}, both("session_ended")},
		"repeated after end": {[][]byte{puback, cancelY, clean, commandTo("a", "x")}, "x:delivered/0 y:unconfirmed/cancelled"},
		"without a session":  {[][]byte{end, commandTo("a", "z")}, both("session_ended") + " z:undelivered/no_session"},
		"recovered":          {[][]byte{recoverCmd(command.Recover{}), cancelY}, "x:pending y:unconfirmed/cancelled"},
		"sent after recovery": {[][]byte{recoverCmd(command.Recover{}), commandTo("a", "z"), end},
			"x:unconfirmed/session_ended y:unconfirmed/session_ended z:undelivered/session_ended"},
	} {
		for _, mode := range pinnedModes {
			t.Run(name+"/"+mode.name, func(t *testing.T) {
				r := newRig(t, mode.opts)
				for _, cmd := range append([][]byte{again, commandTo("a", "x"), commandTo("a", "y")}, c.steps...) {
					if cmd == nil {
						r.tickAfter(60_000)
					} else {
						r.do(cmd)
					}
					if mode.name != "memory" {
						r.writeBack()
					}
					if mode.reload != 0 {
						r.reload()
					}
				}
				r.wantReceipts("a", c.want)
			})
		}
	}
}

func TestCommandIsQueuedOnce(t *testing.T) {
	r := newRig(t, state.Options{})
	a := r.connect("a")
	first := *r.one(command.OK, commandTo("a", "x")).Receipt
	if first != (command.Receipt{State: command.Pending, CreatedAt: r.now, ExpiresAt: r.now + 60_000}) || len(r.fx.Wakes) != 1 {
		t.Errorf("receipt %+v, effects %+v", first, r.fx)
	}
	r.now += 1000
	if got := r.one(command.Duplicate, commandTo("a", "x", carrying(msg("do", "x", 1, asCommand, expiry(5))))); *got.Receipt != first {
		t.Errorf("a repeat with another expiry gets %+v, want %+v", got.Receipt, first)
	}
	withProps := func(m *command.Message) { m.Props = []byte{1, 1} }
	for _, m := range [][]byte{msg("other", "x", 1, asCommand), msg("do", "other", 1, asCommand), msg("do", "x", 1, asCommand, withProps)} {
		r.one(command.Occupied, commandTo("a", "x", carrying(m)))
	}
	r.one(command.OK, commandTo("a", "early", cancelled))
	r.one(command.Duplicate, commandTo("a", "early"))
	r.one(command.Duplicate, commandTo("a", "early", cancelled))
	r.one(command.OK, commandTo("ab", "x")) // an ID belongs to its client
	r.wantReceipts("a", "early:undelivered/cancelled x:pending")
	r.wantImported(a, "1 do=x q1")
	if page := r.s.Receipts(key("a"), "f", 1); len(page) != 1 || page[0].ID != "x" || len(r.s.Receipts(key("a"), "", 1)) != 1 {
		t.Errorf("the page from f is %+v", page)
	}
}

func TestInvalidCommands(t *testing.T) {
	r := newRig(t, state.Options{})
	for _, cmd := range [][]byte{
		commandTo("", "x"), commandTo("a\x00b", "x"), commandTo("a", ""), commandTo("a", strings.Repeat("x", command.MaxCommandID+1)),
		commandTo("a", "x", carrying([]byte{0xff})), commandTo("a", "x", carrying(msg("", "x", 1, asCommand))),
		commandTo("a", "x", carrying(msg("do", "x", 1, expiry(5)))),
		commandTo("a", "x", carrying(msg("do", "x", 1, func(m *command.Message) { m.Command = true }))),
	} {
		r.one(command.Invalid, cmd)
	}
	if !r.s.Blank() {
		t.Error("an invalid command has left something")
	}
}

func TestLimitsRefuseOnlyNewCommands(t *testing.T) {
	r := newRig(t, state.Options{})
	r.connect("a")
	for i := range command.MaxPendingCommands {
		r.one(command.OK, commandTo("a", fmt.Sprint(i)))
	}
	r.one(command.Full, commandTo("a", "more"))
	r.one(command.Duplicate, commandTo("a", "0", refuseNew))
	r.one(command.OK, commandTo("a", "0", refuseNew, cancelled))
	r.one(command.Full, commandTo("a", "more", refuseNew))
	r.one(command.Full, commandTo("a", "more", refuseNew, cancelled))
	r.one(command.OK, commandTo("a", "more"))
}

func TestCommandsInAFullQueue(t *testing.T) {
	for policy, want := range map[command.Overflow]string{
		command.OverflowRefuse:     "x:pending y:pending",
		command.OverflowDropOldest: "x:undelivered/inbox_full y:undelivered/inbox_full z:pending",
		command.OverflowEndSession: "x:undelivered/session_ended y:undelivered/session_ended z:undelivered/session_ended",
	} {
		r := newRig(t, state.Options{Settings: command.ShardSettings{InboxMaxMessages: 2, InboxOverflow: policy}})
		a := r.connect("a")
		r.do(sub(a, filters(1, "t")...), disc(a, command.DisconnectNormal, 0))
		r.do(commandTo("a", "x"), commandTo("a", "y"), commandTo("a", "z"), pub("t", "m", 1))
		if r.wantReceipts("a", want); policy == command.OverflowRefuse {
			r.do(commandTo("a", "x", cancelled), commandTo("a", "y", cancelled), ack(a, 0, 3))
			r.one(command.OK, commandTo("a", "z"))
		}
	}
}

func TestFinalReceiptIsKeptForItsTime(t *testing.T) {
	for keepS, keep := range map[uint32]int64{0: 86_400_000, 90: 90_000} {
		r := newRig(t, state.Options{Settings: command.ShardSettings{CommandKeepS: keepS}})
		r.do(commandTo("a", "x"))
		r.routeToSelf()
		if due := r.s.NextDue(); due != r.now+keep || r.s.Usage("").InboxBytes == 0 {
			t.Errorf("a Tick is due in %d ms, want %d; usage %+v", due-r.now, keep, r.s.Usage(""))
		}
		r.tickAfter(keep - 1)
		r.wantReceipts("a", "x:undelivered/no_session")
		if r.tickAfter(1); r.s.OtherFootprint() != 0 || r.s.Usage("") != (state.Usage{}) {
			t.Errorf("%d bytes are left, and the usage %+v", r.s.OtherFootprint(), r.s.Usage(""))
		}
		r.wantReceipts("a", "")
		r.one(command.OK, commandTo("a", "x"))
	}
}

func TestCommandToACleanSession(t *testing.T) {
	r := newRig(t, state.Options{})
	a := r.connect("a", windowOfOne, func(c *command.Connect) { c.CleanStart, c.ExpiryS = true, 0 })
	r.do(commandTo("a", "x"), commandTo("a", "y"), commandTo("a", "z"))
	r.wantReceipts("a", "x:pending y:pending z:pending")
	r.do(outcomeOf(a, command.DeviceOutcome{Seq: 1}), disc(a, command.DisconnectLost, 2))
	r.wantReceipts("a", "x:delivered/0 y:unconfirmed/session_ended z:undelivered/session_ended")
}

func TestCommandsKeepTheirPlaceAmongBroadcasts(t *testing.T) {
	r, _ := offlineFleet(t, 100)
	r.do(commandTo("d0", "x"), pub("all/x", "third", 1), commandTo("d0", "y"), pub("all/x", "fourth", 1), commandTo("d0", "z"))
	r.one(command.OK, commandTo("d0", "y", cancelled))
	if state.LoggedCopies(r.s) == 0 {
		t.Fatal("no session reads a broadcast log")
	}
	r.wantReceipts("d0", "x:pending y:undelivered/cancelled z:pending")
	ref := r.connect("d0")
	r.wantImported(ref, "1 all/x=first q1", "2 group/0=second q1", "3 do=x q1", "4 all/x=third q1", "6 all/x=fourth q1", "7 do=z q1")
	r.do(ack(ref, 4, 1, 2, 4), outcomeOf(ref, command.DeviceOutcome{Seq: 3}))
	r.tickAfter(60_000)
	r.wantReceipts("d0", "x:delivered/0 y:undelivered/cancelled z:unconfirmed/expired")
	r.wantImported(ref, "6 all/x=fourth q1")
}

func TestFinalReceiptsArePublishedOnce(t *testing.T) {
	r := newRig(t, state.Options{})
	a := r.connect("a/b")
	r.do(commandTo("a/b", "x"), commandTo("a/b", "pending"))
	r.now += 1000
	for range 2 {
		r.do(outcomeOf(a, command.DeviceOutcome{Seq: 1}), commandTo("a/b", `"`, cancelled))
	}
	var got []string
	for _, o := range r.s.Origins(0, 10) {
		got = append(got, fmt.Sprintf("%s %s", o.Message.Topic, o.Message.Payload))
	}
	const head, tail = `$SYS/receipts/a%2Fb {"client":"a/b",`, `"ended_at":"1970-01-01T00:16:41.000Z"}`
	want := []string{
		head + `"id":"x","topic":"do","state":"delivered","reason_code":0,` +
			`"created_at":"1970-01-01T00:16:40.000Z","expires_at":"1970-01-01T00:17:40.000Z",` + tail,
		head + `"id":"\"","state":"undelivered","reason":"cancelled","created_at":"1970-01-01T00:16:41.000Z",` + tail,
	}
	if !slices.Equal(got, want) {
		t.Errorf("published\n%s\nwant\n%s", got, want)
	}
}

func TestDropTenantForgetsReceiptsWithoutEvents(t *testing.T) {
	r := newRig(t, state.Options{})
	inTenant := func(c *command.DeviceCommand) { c.Key.Tenant = "gone" }
	r.do(commandTo("0", "x"))
	for i := range 300 {
		id := fmt.Sprint(i)
		r.do(conn(id, func(c *command.Connect) { c.Key.Tenant = "gone" }), commandTo(id, "x", inTenant), commandTo(id, "y", inTenant, cancelled))
	}
	events := r.s.LastOrigin()
	for range 5 {
		r.one(command.OK, command.AppendDropTenant(nil, &command.DropTenant{ID: "gone"}))
		r.wantReceipts("0", "x:undelivered/no_session")
	}
	if r.s.Usage("gone") != (state.Usage{}) || r.s.Stats().Receipts != 1 || r.s.LastOrigin() != events {
		t.Errorf("usage %+v, %d receipts, %d new events", r.s.Usage("gone"), r.s.Stats().Receipts, r.s.LastOrigin()-events)
	}
}

func TestImportSkipsCommands(t *testing.T) {
	r, c := importRig(t, command.ShardSettings{}), sessionImport(1, "1", "2", "3")
	c.Messages[1].Message = msg("do", "x", 1, asCommand)
	r.imports(command.OK, c)
	r.wantImported(r.connect("a"), "1 t=1 q2", "2 t=3 q2")
}

func TestSplitMovesReceiptsWithTheirClient(t *testing.T) {
	parent := newRig(t, state.Options{})
	clients := []string{nameIn(lowerHalf, "c"), nameIn(upperHalf, "c")}
	for _, c := range clients {
		parent.do(disc(parent.connect(c), command.DisconnectNormal, 0), commandTo(c, "x"), commandTo(c, "y", cancelled))
	}
	for i, r := range []*rig{parent, halve(parent)} {
		r.wantReceipts(clients[1-i], "")
		r.one(command.Duplicate, commandTo(clients[i], "x"))
		r.tickAfter(60_000)
		r.wantReceipts(clients[i], "x:undelivered/expired y:undelivered/cancelled")
	}
}

// restoredFrom returns a shard that has loaded a backup of src.
func restoredFrom(src *rig) *rig {
	src.writeBack()
	b, dst := backupOf(src.t, src.s, src.st), newRig(src.t, state.Options{})
	b.stage(dst, 3)
	dst.one(command.OK, b.load())
	dst.one(command.Full, commandTo("a", "during the restore"))
	dst.one(command.OK, step(command.RestoreOpen))
	return dst
}

func TestRestoredCommandMayHaveBeenSent(t *testing.T) {
	src := newRig(t, state.Options{})
	src.do(disc(src.connect("a"), command.DisconnectNormal, 0), commandTo("a", "x"), commandTo("a", "y"), commandTo("a", "y", cancelled))
	r := restoredFrom(src)
	r.wantReceipts("a", "x:pending y:undelivered/cancelled")
	r.do(commandTo("a", "y"), commandTo("a", "z"))
	r.tickAfter(61_000)
	r.wantReceipts("a", "x:unconfirmed/expired y:undelivered/cancelled z:undelivered/expired")
}

func drawReceiptStep(t *rapid.T, r *rig, client string) []byte {
	in, _ := r.s.Session(key(client))
	ref := command.SessionRef{SessionKey: key(client), Epoch: in.Epoch}
	id, seq := rapid.StringMatching("[p-z]").Draw(t, "ID"), rapid.Uint64Range(1, 8).Draw(t, "sequence")
	return rapid.SampledFrom([][]byte{
		commandTo(client, id), commandTo(client, id), commandTo(client, id), commandTo(client, id, cancelled), tick,
		conn(client, windowOfOne), conn(client, func(c *command.Connect) { c.CleanStart, c.ExpiryS = true, 0 }),
		sub(ref, filters(1, "t")...), pub("t", id, 1), keyedPub(id[0], seq%2), disc(ref, command.DisconnectLost, 0), ack(ref, 0, seq),
		outcomeOf(ref, command.DeviceOutcome{Seq: seq}), outcomeOf(ref, command.DeviceOutcome{Seq: seq, Dropped: "denied"}),
	}).Draw(t, "command")
}

func TestReceiptsDoNotDependOnWriteBacks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		set := command.ShardSettings{InboxMaxMessages: 4, InboxOverflow: command.OverflowDropOldest, BroadcastThreshold: 1, CommandKeepS: 60}
		hot, cold := newRig(t, state.Options{Settings: set}), newRig(t, state.Options{Settings: set, HotBytes: 1, HotOffline: 1})
		for range 80 {
			client := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "client")
			cmd := drawReceiptStep(t, hot, client)
			hot.now += rapid.SampledFrom([]int64{0, 10, 1000, 1000, 10_000, 1_200_000}).Draw(t, "pause")
			cold.now = hot.now
			if want, got := hot.do(cmd), cold.do(cmd); !reflect.DeepEqual(want, got) {
				t.Fatalf("result %+v, want %+v", got, want)
			}
			switch rapid.IntRange(0, 3).Draw(t, "storage") {
			case 1:
				cold.checkStore()
			case 2:
				cold.reload()
			}
			if got, want := fmt.Sprint(cold.s.Digest()), fmt.Sprint(hot.s.Digest()); got != want || cold.receipts(client) != hot.receipts(client) {
				t.Fatalf("digest %s with %q, want %s with %q", got, cold.receipts(client), want, hot.receipts(client))
			}
			checkLedger(t, hot.s, cold.s)
		}
	})
}
