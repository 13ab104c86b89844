package state_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

func subReplay(ref command.SessionRef, subs ...command.Subscription) []byte {
	return command.AppendSubscribe(nil, &command.Subscribe{Ref: ref, Subs: subs, Replay: true})
}

func replayPage(ref command.SessionRef, filter, after, next string, last bool, msgs ...[]byte) []byte {
	return command.AppendReplay(nil, &command.Replay{Ref: ref, Filter: filter, After: after, Next: next, Last: last, Messages: msgs})
}

// A replay goes page by page into the inbox, each page once, over connections and
// restarts, until its end, its subscription's or its session's.
func TestReplay(t *testing.T) {
	r := newRig(t, state.Options{HotBytes: 1, HotOffline: 1})
	a := r.connect("a")
	res := r.one(command.OK, subReplay(a,
		command.Subscription{Filter: "x/#", QoS: 1, ID: 4}, command.Subscription{Filter: "q0", QoS: 0},
		command.Subscription{Filter: "never", QoS: 1, RetainHandling: 2}, command.Subscription{Filter: "y", QoS: 2, RetainHandling: 1}))
	want := []command.PendingReplay{{Filter: "x/#"}, {Filter: "y"}}
	if d := cmp.Diff(want, res.Replays); d != "" {
		t.Fatal(d)
	}
	page := replayPage(a, "x/#", "", "x/2", false, msg("x/1", "1", 2, retain), msg("x/2", "2", 0, retain))
	r.one(command.Duplicate, replayPage(a, "x/#", "x/2", "x/3", false))
	r.one(command.Duplicate, replayPage(a, "none", "", "x/3", false))
	r.one(command.OK, page)
	if len(r.fx.Wakes) != 1 {
		t.Fatal("nobody is woken")
	}
	r.one(command.Duplicate, page)
	r.one(command.Invalid, replayPage(a, "x/#", "x/2", "x/2", false))
	wantInbox(t, r, a, "1 x/1=1 q1 retain [4]")
	r.writeBack()
	r.restart()
	r.one(command.OK, disc(a, command.DisconnectLost, 0))
	res = r.one(command.OK, conn("a"))
	a.Epoch = res.Epoch
	want = []command.PendingReplay{{Filter: "x/#", After: "x/2"}, {Filter: "y"}}
	if d := cmp.Diff(want, res.Replays); d != "" {
		t.Fatal(d)
	}
	r.one(command.StaleEpoch, page)
	r.one(command.OK, replayPage(a, "x/#", "x/2", "", true, msg("x/3", "3", 1, retain, expiry(5))))
	wantInbox(t, r, a, "1 x/1=1 q1 retain [4]", "2 x/3=3 q1 retain [4]")
	if d := r.fetch(a)[1]; d.ExpiresAt != r.now+5000 {
		t.Fatalf("expires at %d", d.ExpiresAt)
	}
	res = r.one(command.OK, subReplay(a, command.Subscription{Filter: "x/#", QoS: 1}, command.Subscription{Filter: "y", QoS: 2, RetainHandling: 1}))
	if d := cmp.Diff([]command.PendingReplay{{Filter: "x/#"}}, res.Replays); d != "" {
		t.Fatalf("subscribed again: %s", d)
	}
	r.one(command.OK, command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: a, Filters: []string{"x/#"}}))
	res = r.one(command.OK, conn("a"))
	if d := cmp.Diff([]command.PendingReplay{{Filter: "y"}}, res.Replays); d != "" {
		t.Fatalf("after UNSUBSCRIBE: %s", d)
	}
	a.Epoch = res.Epoch
	res = r.one(command.OK, subReplay(a, command.Subscription{Filter: "y", QoS: 0}))
	if len(res.Replays) != 0 || len(r.one(command.OK, conn("a")).Replays) != 0 {
		t.Fatal("a subscription with QoS 0 has a replay in the inbox")
	}
	b := r.connect("b", transient)
	if res := r.one(command.OK, subReplay(b, filters(1, "x/#")...)); len(res.Replays) != 0 {
		t.Fatal("a transient session has a replay in its inbox")
	}
	c := r.connect("c")
	if res := r.one(command.OK, sub(c, filters(1, "x/#")...)); len(res.Replays) != 0 {
		t.Fatal("a gateway that does not know replays got one")
	}
}

// A page that was read before a newer retained message came live is refused, or taken without what is older.
// I13
func TestReplayBehindLive_I13(t *testing.T) {
	for _, hot := range []bool{true, false} {
		r := newRig(t, state.Options{HotBytes: 1, HotOffline: 1})
		a := r.connect("a")
		r.one(command.OK, subReplay(a, filters(2, "x/#", "y")...))
		r.one(command.OK, pub("x/1", "before", 1, retain))
		page := command.Replay{Ref: a, Filter: "x/#", Last: true, Messages: [][]byte{msg("x/1", "old", 1, retain), msg("x/2", "only", 1, retain)}, Since: 2}
		r.one(command.OK, pub("x/2", "not retained", 1))
		if !hot {
			r.writeBack()
			r.restart()
		}
		fits := page
		fits.Filter, fits.Messages = "y", [][]byte{msg("y", "1", 1, retain)}
		r.one(command.OK, command.AppendReplay(nil, &fits))
		r.one(command.OK, pub("x/1", "new", 1, retain))
		if !hot {
			r.writeBack()
			r.restart()
		}
		r.one(command.Overtaken, command.AppendReplay(nil, &page))
		page.Leave = true
		r.one(command.OK, command.AppendReplay(nil, &page))
		r.one(command.Duplicate, command.AppendReplay(nil, &page))
		wantInbox(t, r, a, "1 x/1=before q1", "2 x/2=not retained q1", "3 y=1 q1 retain", "4 x/1=new q1", "5 x/2=only q1 retain")
	}
}

// An empty page, the last one of a session that left before it came, does not read the inbox: with 60,000
// cold messages that held the shard up for seconds.
func TestEmptyReplayReadsNoInbox(t *testing.T) {
	r := newRig(t, state.Options{HotBytes: 1, HotOffline: 1})
	a := r.connect("a")
	r.one(command.OK, subReplay(a, filters(1, "x/#")...))
	for range 100 {
		r.one(command.OK, pub("x/1", "p", 1))
	}
	r.writeBack()
	r.restart()
	before := r.st.Reads()
	r.one(command.OK, command.AppendReplay(nil, &command.Replay{Ref: a, Filter: "x/#", Last: true, Since: 1}))
	if n := r.st.Reads() - before; n > 10 {
		t.Errorf("%d reads", n)
	}
}

// The limits of what is retained.
func TestRetainedSettings(t *testing.T) {
	r := newRig(t, state.Options{Settings: command.ShardSettings{RetainedMaxPayload: 3, RetainedExpiryS: 10}})
	r.one(command.Full, pub("big", "1234", 1, retain))
	r.one(command.OK, pub("a", "123", 1, retain))
	r.one(command.OK, pub("b", "123", 1, retain, expiry(5)))
	r.writeBack()
	r.restart()
	for _, step := range []int{2, 1, 0} {
		if got := retainedTopics(t, r.s, "#", 9); len(got) != step {
			t.Fatalf("%d s on: %v", r.now, got)
		}
		r.now += 5000
		r.one(command.OK, tick)
		r.writeBack()
		r.restart()
	}
	if d := r.s.Stats().Dropped; d.RetainedExpired != 2 || d.RetainedFull != 1 {
		t.Fatalf("dropped %+v", d)
	}
}

// A client id belongs to its user, if the gateway says so.
func TestSameUser(t *testing.T) {
	r := newRig(t, state.Options{})
	user := func(name string, same bool) []byte {
		return conn("a", func(c *command.Connect) { c.Username, c.SameUser = name, same })
	}
	epoch := r.one(command.OK, user("u", true)).Epoch
	r.one(command.WrongUser, user("v", true))
	if len(r.fx.Kicks) != 0 {
		t.Fatal("a refused connection took the session over")
	}
	if in, _ := r.s.Session(key("a")); in.Epoch != epoch || !in.Connected {
		t.Fatalf("session %+v", in)
	}
	r.one(command.OK, user("u", true))
	r.one(command.OK, user("v", false))
}

// What the inbox has got since the subscription is known to the next connection, until another subscription
// begins a replay.
func TestReplayMarks(t *testing.T) {
	r := newRig(t, state.Options{})
	a := r.connect("a")
	marks := []command.Mark{{Shard: 1, ID: 300}, {Shard: 8, ID: 1}}
	leave := func(a command.SessionRef, marks []command.Mark) {
		r.one(command.OK, command.AppendDisconnect(nil, &command.Disconnect{Ref: a, Reason: command.DisconnectNormal, Marks: marks}))
		r.writeBack()
		r.restart()
	}
	again := func(want []command.Mark) command.SessionRef {
		t.Helper()
		res := r.one(command.OK, conn("a"))
		if d := cmp.Diff(want, res.Marks); d != "" {
			t.Fatal(d)
		}
		return command.SessionRef{SessionKey: key("a"), Epoch: res.Epoch}
	}
	leave(a, marks) // there is no replay
	a = again(nil)
	r.one(command.OK, subReplay(a, filters(1, "x/#", "y")...))
	leave(a, marks)
	a = again(marks)
	r.one(command.OK, replayPage(a, "y", "", "", true))
	leave(a, nil)
	a = again(marks)
	r.one(command.OK, subReplay(a, filters(1, "z")...))
	leave(a, nil)
	a = again(nil)
	leave(a, marks)
	a = again(marks)
	r.one(command.OK, replayPage(a, "x/#", "", "", true))
	r.one(command.OK, replayPage(a, "z", "", "", true))
	leave(a, nil)
	again(nil)
}

// Retained messages that take the route of an inbox are in a page as expired. Below level 26, QoS 0 does not.
func TestRetainedThatIsQueued(t *testing.T) {
	testRetainedThatIsQueued(t, statetest.CurrentLevel, []int64{0, 1, 1})
	testRetainedThatIsQueued(t, 25, []int64{0, 1, 0})
}

func testRetainedThatIsQueued(t *testing.T, level uint32, expiries []int64) {
	r := newRig(t, optionsAt(level))
	r.one(command.OK, pub("a", "x", 1, retain))
	page, err := r.s.Retained(state.RetainedQuery{Filter: "#", Limit: 10})
	if err != nil {
		t.Fatal(err)
	}
	r.one(command.OK, pub("b", "x", 1, retain))
	r.one(command.OK, pub("c", "x", 0, retain))
	got, err := r.s.Retained(state.RetainedQuery{Filter: "#", Limit: 10, Queued: page.Horizon})
	if err != nil || len(got.Items) != 3 {
		t.Fatalf("%+v, %v", got, err)
	}
	for i, want := range expiries {
		if got.Items[i].ExpiresAt != want {
			t.Errorf("%s expires at %d, want %d", got.Items[i].Msg.Topic, got.Items[i].ExpiresAt, want)
		}
	}
}
