package command

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func snSamples() []sample {
	ref := SessionRef{SessionKey: SessionKey{Tenant: "t", ClientID: "c"}, Epoch: 300}
	register := Register{Ref: ref, Topic: "a/b", ByBroker: true, Known: []uint16{1, LastTopicID}, Unknown: []uint16{2}}
	first := Register{Ref: ref, Topic: "a/b", Skip: 32767}
	will := SetWill{Ref: ref, Message: []byte("message")}
	connect := Connect{Key: ref.SessionKey, Node: "n1", SN: true, DropWill: true, Wake: true}
	sleep := Disconnect{Ref: ref, SleepS: 65535, EndSleep: true}
	tick := Tick{Rules: TickRules, At: 1_700_000_000_000}
	return []sample{
		{"register", KindRegister, AppendRegister(nil, &register), register, decoded[Register]},
		{"register-skip", KindRegister, AppendRegister(nil, &first), first, decoded[Register]},
		{"set-will", KindSetWill, AppendSetWill(nil, &will), will, decoded[SetWill]},
		{"connect-sn", KindConnect, AppendConnect(nil, &connect), connect, decoded[Connect]},
		{"disconnect-sn", KindDisconnect, AppendDisconnect(nil, &sleep), sleep, decoded[Disconnect]},
		{"tick-sn", KindTick, AppendTickAt(nil, tick.At), tick, decoded[Tick]},
	}
}

func TestSNResults(t *testing.T) {
	topics := []TopicID{{ID: 1, Name: "a", Known: true}, {ID: LastTopicID, Name: "b", ByBroker: true}}
	want := []Result{
		{Code: OK, SN: &SNResult{}},
		{Code: OK, Epoch: 3, SN: &SNResult{Topics: topics, Will: []byte("message"), SleepS: 600, InboxEnd: 1 << 40}},
		{Code: OK, SN: &SNResult{Asleep: true}},
		{Code: OK, SN: &SNResult{TopicID: 1025, Forgotten: []uint16{3, 300}}},
		{Code: NotAsleep},
	}
	b := EncodeResults(nil, want)
	golden(t, "results-sn", b)
	got, err := DecodeResults(b, len(want))
	if d := cmp.Diff(want, got); err != nil || d != "" {
		t.Fatalf("%v (-want +got):\n%s", err, d)
	}
}

// A shard without sleeping sessions must write the bytes of older versions.
func TestTickWithoutAWallClock(t *testing.T) {
	golden(t, "tick-2", AppendTickAt(nil, 0))
}
