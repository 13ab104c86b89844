package state_test

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

var loseN1 = command.AppendNodeLost(nil, &command.NodeLost{Node: "n1", Incarnation: 1})

func TestOversleepingFiresTheWillOnce(t *testing.T) {
	r := newRig(t, state.Options{Settings: command.ShardSettings{MaxSessionExpiryS: 5}})
	r.sleeper("a", transient)
	r.one(command.OK, loseN1)
	r.writeBack()
	r.restart()
	if due := r.s.NextDue(); due != r.now+150_000 {
		t.Fatalf("the deadline is in %d ms", due-r.now)
	}
	r.after(149_999)
	r.wantWills("")
	r.after(1)
	r.wantWills("gone")
	r.one(command.NotAsleep, conn("a", waking))
	r.after(1000)
	r.wantWills("gone")
	if st := r.s.Stats(); st.Sessions != 0 || st.Sleeping != 0 {
		t.Errorf("the clean session is left: %+v", st)
	}
}

func TestEmptyWakeOnlyRenewsTheDeadline(t *testing.T) {
	r := eventRig(t, command.ShardSettings{})
	ref := r.sleeper("a")
	r.one(command.OK, register(ref, "own", false))
	r.now += 160_000 // no Tick has seen the deadline, and the client is alive
	res := r.one(command.OK, conn("a", waking))
	if !res.SN.Asleep || res.Epoch != ref.Epoch || len(res.Subs)+len(res.SN.Topics)+len(res.SN.Will) > 0 || !r.fx.Empty() {
		t.Fatalf("result %+v, %+v, effects %+v", res, res.SN, r.fx)
	}
	if got := r.snOf("a").SleepUntil; got != r.now+150_000 || len(r.s.Owners()) > 0 {
		t.Errorf("the deadline is in %d ms, owners %v", got-r.now, r.s.Owners())
	}
	r.one(command.OK, sleep(ref, 10, 0))
	if got := r.snOf("a").SleepUntil; got != r.now+15_000 {
		t.Errorf("with a new duration, the deadline is in %d ms", got-r.now)
	}
}

func TestWakeNeedsASleeperOfTheSameUser(t *testing.T) {
	r := newRig(t, state.Options{})
	ref := r.sleeper("asleep")
	r.connect("active", viaSN)
	r.one(command.Invalid, sleep(r.connect("mqtt"), 10, 0))
	for _, client := range []string{"nobody", "active", "mqtt"} {
		r.one(command.NotAsleep, conn(client, waking))
	}
	r.one(command.WrongUser, conn("asleep", waking, func(c *command.Connect) { c.Username = "other" }))
	r.one(command.StaleEpoch, conn("asleep", waking, func(c *command.Connect) { c.Since = ref.Epoch }))
}

// The node of an active client is declared lost just before its sleep is applied.
func TestSleepAfterTheWillIsNotConfirmed(t *testing.T) {
	r := newRig(t, state.Options{})
	ref := r.connect("a", viaSN, lastWords("gone"))
	r.one(command.OK, loseN1)
	r.one(command.StaleEpoch, sleep(ref, 100, 0))
	r.one(command.StaleEpoch, setWill(ref, msg("will", "again", 1)))
	r.after(4_000_000)
	r.wantWills("gone")
}

func TestInterruptedWakeReturnsToSleep(t *testing.T) {
	for name, interrupt := range map[string]func(command.SessionRef) []byte{
		"normal":    func(ref command.SessionRef) []byte { return disc(ref, command.DisconnectNormal, 1) },
		"lost":      func(ref command.SessionRef) []byte { return disc(ref, command.DisconnectLost, 1) },
		"kicked":    func(ref command.SessionRef) []byte { return disc(ref, command.DisconnectKicked, 1) },
		"node lost": func(command.SessionRef) []byte { return loseN1 },
	} {
		t.Run(name, func(t *testing.T) {
			r := eventRig(t, command.ShardSettings{})
			r.one(command.OK, register(r.sleeper("a"), "t", false))
			r.do(pub("t", "1", 1), pub("t", "2", 1))
			r.one(command.OK, interrupt(r.connect("a", waking)))
			if len(r.fx.Lost) > 0 || r.snOf("a").SleepUntil != r.now+150_000 {
				t.Fatalf("lost %v, session %+v", r.fx.Lost, r.snOf("a"))
			}
			res := r.one(command.OK, conn("a", waking, func(c *command.Connect) { c.Node = "n2" }))
			queue := r.fetch(command.SessionRef{SessionKey: key("a"), Epoch: res.Epoch})
			if res.SN.InboxEnd != 2 || !res.SN.Topics[0].Known || len(queue) != 2 || !queue[0].Dup {
				t.Fatalf("result %+v, queue %v", res.SN, shows(queue))
			}
			if got := r.clientEvents(); got != "+a:1 sleep:a:1" { // it would fail on a will
				t.Errorf("client events %q", got)
			}
		})
	}
}

func TestConnectEndsSleepWithoutTheWill(t *testing.T) {
	for i := range 8 {
		awake, sn, clean := i&1 != 0, i&2 != 0, i&4 != 0
		r := eventRig(t, command.ShardSettings{})
		r.sleeper("a")
		if r.one(command.OK, pub("t", "1", 1)); awake {
			r.connect("a", waking)
		}
		r.now += 200_000
		ref := r.connect("a", func(c *command.Connect) {
			c.SN, c.CleanStart, c.AskFirst, c.AskEnd, c.DueWill = sn, clean, true, true, true
		})
		r.after(200_000)
		r.wantWills("")
		in, _ := r.s.Session(key("a"))
		if in.HasWill != (sn && !clean) || (in.InboxMessages == 0) != clean || r.s.Sleeping() != 0 ||
			r.clientEvents() != fmt.Sprint("+a:1 sleep:a:1 +a:", ref.Epoch) {
			t.Errorf("awake %v, MQTT-SN %v, clean %v: %+v, events %q", awake, sn, clean, in, r.clientEvents())
		}
	}
}

func TestWillIsKeptBetweenConnections(t *testing.T) {
	for want, edit := range map[string]func(*command.Connect){
		"kept":    func(*command.Connect) {},
		"new":     lastWords("new"),
		"":        func(c *command.Connect) { c.DropWill = true },
		" clean":  func(c *command.Connect) { c.CleanStart = true },
		" user":   func(c *command.Connect) { c.Username = "other" },
		" MQTT 5": func(c *command.Connect) { c.SN = false },
	} {
		t.Run(want, func(t *testing.T) {
			r := newRig(t, state.Options{})
			ref := r.connect("a", viaSN, lastWords("first"))
			r.one(command.Invalid, setWill(ref, msg("", "no topic", 1)))
			r.one(command.OK, setWill(ref, msg("will", "kept", 1)))
			r.one(command.OK, disc(ref, command.DisconnectNormal, 0))
			r.writeBack()
			r.restart()
			r.one(command.OK, disc(r.connect("a", viaSN, edit), command.DisconnectLost, 0))
			r.one(command.OK, disc(r.connect("a", viaSN), command.DisconnectLost, 0))
			if want == "" || want[0] == ' ' {
				r.wantWills("")
			} else {
				r.wantWills(want + " " + want)
			}
		})
	}
}

func TestOutageEarnsANewSleepPeriod(t *testing.T) {
	r := newRig(t, state.Options{})
	r.sleeper("a")
	const outage = 300_000 // the group's clock is behind by so much afterwards
	for _, want := range []string{"", "gone"} {
		r.now += 150_000
		r.one(command.OK, command.AppendTickAt(nil, r.now+outage))
		r.wantWills(want)
	}
}

func TestSleeperGetsNoNewMessagesOfAShare(t *testing.T) {
	r := newShareRig(t, state.Options{})
	ref := r.member("a", 1, viaSN)
	r.publish(1, "sent", "unsent")
	r.one(command.OK, sleep(ref, 100, 1))
	r.publish(1, "later")
	ref = r.connect("a", waking)
	r.one(command.OK, sub(ref, command.Subscription{Filter: work, QoS: 1}))
	r.carry()
	r.want(ref, "sent:1")
	r.do(ack(ref, 1, 1), sleep(ref, 100, 1))
	r.carry()
	ref = r.connect("a", viaSN)
	r.carry()
	r.want(ref, "unsent:1 later:1")
}

// A restore and a recovery may lose topic IDs that the client still uses.
func TestRewindSkipsTopicIDsAndRestartsSleep(t *testing.T) {
	for _, name := range []string{"restore", "recovery"} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, state.Options{})
			r.one(command.OK, register(r.sleeper("a"), "own", false))
			r.after(140_000)
			if r.writeBack(); name == "restore" {
				b := backupOf(t, r.s, r.st)
				r = newRig(t, state.Options{})
				r.now += 86_400_000
				b.stage(r, 2)
				r.one(command.OK, b.load())
				r.one(command.OK, step(command.RestoreOpen))
			} else {
				r.one(command.OK, recoverCmd(command.Recover{Epoch: 1 << 32}))
			}
			r.wantWills("")
			if got := r.snOf("a"); got.SleepUntil != r.now+150_000 || got.Topics[0] != (command.TopicID{ID: 1, Name: "own"}) {
				t.Errorf("at %d: %+v", r.now, got)
			}
			id := r.one(command.OK, register(r.connect("a", viaSN), "next", false)).SN.TopicID
			if id != 2+command.MaxTopicIDs {
				t.Errorf("the next topic ID is %d", id)
			}
			r.checkStore()
		})
	}
}
