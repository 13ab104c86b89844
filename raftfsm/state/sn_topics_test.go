package state_test

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestTopicIDsEvictTheOldestOfTheBroker(t *testing.T) {
	r := newRig(t, state.Options{})
	ref := r.connect("a", viaSN)
	for i := 1; i <= command.MaxTopicIDs; i++ {
		r.one(command.OK, register(ref, strconv.Itoa(i), i >= 2 && i <= 4))
	}
	for _, c := range []struct {
		topic     string
		byBroker  bool
		id        uint16
		forgotten []uint16
	}{
		{"2", false, 2, nil}, // the client asks for it, so it stays
		{"new", false, 1025, []uint16{3}},
		{"new", false, 1025, nil},
		{"3", true, 1026, []uint16{4}},
		{"4", false, 1027, []uint16{1026}},
	} {
		got := r.one(command.OK, register(ref, c.topic, c.byBroker)).SN
		if got.TopicID != c.id || !slices.Equal(got.Forgotten, c.forgotten) {
			t.Fatalf("%+v: got %+v", c, got)
		}
		r.writeBack()
		r.restart()
	}
	r.one(command.Full, register(ref, "one more", true))
	if n := len(r.snOf("a").Topics); n != command.MaxTopicIDs {
		t.Errorf("%d topic IDs", n)
	}
	r.one(command.OK, command.AppendEndSession(nil, &command.EndSession{Key: key("a")}))
	if r.checkStore(); r.st.Count("K") != 0 || r.s.Usage("").InboxBytes != 0 {
		t.Errorf("%d records and %+v are left", r.st.Count("K"), r.s.Usage(""))
	}
}

func TestTopicIDsRunOutAndAreNotReused(t *testing.T) {
	r := newRig(t, state.Options{})
	r.connect("a", viaSN)
	for range command.LastTopicID / command.MaxTopicIDs { // each one skips IDs
		r.one(command.OK, recoverCmd(command.Recover{}))
	}
	ref := r.connect("a", viaSN)
	var last command.Result
	for i := range command.LastTopicID % command.MaxTopicIDs {
		last = r.one(command.OK, register(ref, strconv.Itoa(i), true))
	}
	if last.SN.TopicID != command.LastTopicID {
		t.Fatalf("the last ID is %d", last.SN.TopicID)
	}
	r.one(command.Full, register(ref, "one more", true))
	r.one(command.OK, register(ref, "0", false))
}

func TestRegisterRefusesBadInput(t *testing.T) {
	r := newRig(t, state.Options{})
	ref := r.connect("a", viaSN)
	for _, topic := range []string{"", "a/+", "#", "a\x00", strings.Repeat("x", 1<<16)} {
		r.one(command.Invalid, register(ref, topic, false))
	}
	r.one(command.OK, register(ref, "", false, 99))
	mqtt := r.connect("a")
	r.one(command.StaleEpoch, register(ref, "t", false))
	r.one(command.Invalid, register(mqtt, "t", false))
	if got := r.snOf("a").Topics; len(got) > 0 {
		t.Errorf("topic IDs %v", got)
	}
}

func TestDamagedTopicIDsAreFound(t *testing.T) {
	r := newRig(t, state.Options{})
	r.one(command.OK, register(r.connect("a", viaSN), "ab", false))
	r.writeBack()
	_, want := r.s.Digest()
	for record, corrupt := range map[string]bool{
		"\x00\x01\x01\x00\x02aX": false, // only the digest can tell
		"\x00\x01\x01\x00\x02a":  true,
		"\x00\x02\x01\x00\x02ab": true,
	} {
		b := r.st.NewBatch()
		b.Set([]byte("K\x00\x00\x00\x00\x00\x00\x00\x01"), []byte(record))
		if err := b.Commit(); err != nil {
			t.Fatal(err)
		}
		if _, got, err := r.s.Verify(); errors.Is(err, state.ErrCorrupt) != corrupt || got == want {
			t.Errorf("%q: digest %x, %v", record, got, err)
		}
	}
}

func TestSleepersMoveWithASplit(t *testing.T) {
	parent := newRig(t, state.Options{})
	stays, moves := parent.sleeper(nameIn(lowerHalf, "a")), parent.sleeper(nameIn(upperHalf, "a"))
	parent.do(register(stays, "t", false), register(moves, "t", false))
	child := halve(parent)
	for r, refs := range map[*rig][2]command.SessionRef{parent: {stays, moves}, child: {moves, stays}} {
		r.one(command.NotOwner, register(refs[1], "u", false))
		r.one(command.NotOwner, setWill(refs[1], nil))
		r.checkStore()
		if r.s.Sleeping() != 1 || r.st.Count("K") != 1 || r.s.Usage("").InboxBytes != 6 ||
			len(r.snOf(refs[0].ClientID).Topics) != 1 {
			t.Errorf("shard %d: %+v, %d tables, %+v", r.s.ID(), r.s.Stats(), r.st.Count("K"), r.s.Usage(""))
		}
		r.after(150_000)
		r.wantWills("gone")
	}
}

func TestOnlyTheFirstTopicIDSkips(t *testing.T) {
	r := newRig(t, state.Options{})
	r.connect("recovered", viaSN)
	r.one(command.OK, recoverCmd(command.Recover{}))
	for _, c := range []struct {
		client, topic string
		skip, id      uint16
	}{
		{"old", "a", 0, 1}, {"old", "a", 500, 1}, {"old", "b", 500, 2},
		{"new", "a", 500, 501}, {"new", "b", 500, 502}, {"new", "c", 0, 503},
		{"recovered", "a", 500, 501 + command.MaxTopicIDs}, // its client may hold the ID 501
		{"too far", "a", command.LastTopicID, 1},
	} {
		cmd := command.Register{Ref: r.connect(c.client, viaSN), Topic: c.topic, Skip: c.skip}
		if got := r.one(command.OK, command.AppendRegister(nil, &cmd)).SN.TopicID; got != c.id {
			t.Errorf("%+v: got the ID %d", c, got)
		}
		r.writeBack()
		r.restart()
	}
}
