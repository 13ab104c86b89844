package state_test

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func viaSN(c *command.Connect) { c.SN = true }

func waking(c *command.Connect) { c.Wake = true }

func lastWords(payload string) func(*command.Connect) {
	return func(c *command.Connect) { c.HasWill, c.Will = true, command.Will{Message: msg("will", payload, 1)} }
}

func register(ref command.SessionRef, topic string, byBroker bool, known ...uint16) []byte {
	return command.AppendRegister(nil, &command.Register{Ref: ref, Topic: topic, ByBroker: byBroker, Known: known})
}

func setWill(ref command.SessionRef, message []byte) []byte {
	return command.AppendSetWill(nil, &command.SetWill{Ref: ref, Message: message})
}

func sleep(ref command.SessionRef, seconds uint32, sentTo uint64) []byte {
	return command.AppendDisconnect(nil, &command.Disconnect{Ref: ref, SleepS: seconds, SentTo: sentTo})
}

// sleeper makes a session that has a will and a subscription to t, and sleeps for 100 s.
func (r *rig) sleeper(client string, edit ...func(*command.Connect)) command.SessionRef {
	r.t.Helper()
	ref := r.connect(client, append(edit, viaSN, lastWords("gone"), func(c *command.Connect) { c.ConnectedAt = r.now })...)
	r.one(command.OK, sub(ref, filters(1, "t")...))
	r.one(command.OK, sleep(ref, 100, 0))
	return ref
}

// after lets time pass without an outage.
func (r *rig) after(ms int64) {
	r.t.Helper()
	r.now += ms
	r.one(command.OK, command.AppendTickAt(nil, r.now))
}

// wantWills compares the payloads of all wills that have fired.
func (r *rig) wantWills(want string) {
	r.t.Helper()
	var got []string
	for _, o := range r.s.Origins(0, 100) {
		if o.Will {
			got = append(got, string(o.Message.Payload))
		}
	}
	if strings.Join(got, " ") != want {
		r.t.Fatalf("wills %q, want %q", got, want)
	}
}

func (r *rig) snOf(client string) *state.SNInfo {
	r.t.Helper()
	in, _ := r.s.Session(key(client))
	if in.SN == nil {
		r.t.Fatalf("%s has no MQTT-SN session: %+v", client, in)
	}
	return in.SN
}

// populateSN is the machine of the fourth golden log. It has a session in each state.
func populateSN(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, state.Options{})
	set := command.ShardSettings{ClientEvents: true}
	r.one(command.OK, configureCmd(set))
	for _, client := range []string{"overslept", "mqtt", "asleep", "awake", "active"} {
		ref := r.sleeper(client)
		r.one(command.OK, register(ref, "own", false))
		r.one(command.OK, register(ref, "t", true))
		r.one(command.OK, register(ref, "u", true, 2))
	}
	r.writeBack()
	r.after(100_000)
	r.connect("mqtt")
	r.one(command.OK, setWill(r.connect("active", viaSN), msg("will", "new", 2, retain)))
	r.connect("asleep", waking)
	r.one(command.OK, pub("t", "1", 1))
	r.connect("awake", waking)
	r.after(50_000)
	r.writeBack()
	return r
}
