package command

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestReplaySince holds the bytes of the fields that came later.
func TestReplaySince(t *testing.T) {
	want := Replay{Ref: SessionRef{SessionKey: SessionKey{ClientID: "c"}, Epoch: 1}, Filter: "a/#", Last: true, Messages: [][]byte{{1}}, Since: 300, Leave: true}
	b := AppendReplay(nil, &want)
	golden(t, "replay-since", b)
	var c Command
	var got Replay
	it := Iter{b: b}
	if ok, err := it.Next(&c); !ok || err != nil || got.Decode(c.Payload) != nil {
		t.Fatalf("read back %+v, %v", got, err)
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

// TestSubscriptionInbox holds the bytes of the option that came later.
func TestSubscriptionInbox(t *testing.T) {
	want := Subscription{Filter: "a/#", RetainHandling: 1, ID: 7, Inbox: true}
	b := AppendSubscription(nil, &want)
	golden(t, "subscription-inbox", b)
	if got, err := DecodeSubscription(b); err != nil || got != want {
		t.Errorf("read back %+v, %v", got, err)
	}
}

// TestReleaseGate holds the bytes of the field that came later.
func TestReleaseGate(t *testing.T) {
	want := Release{Ref: SessionRef{SessionKey: SessionKey{ClientID: "c"}, Epoch: 1}, PacketID: 9, Gate: true}
	b := AppendRelease(nil, &want)
	golden(t, "release-gate", b)
	var c Command
	var got Release
	it := Iter{b: b}
	if ok, err := it.Next(&c); !ok || err != nil || got.Decode(c.Payload) != nil || got != want {
		t.Errorf("read back %+v, %v", got, err)
	}
}

// TestMarks holds the bytes of what came later for replays that go on.
func TestMarks(t *testing.T) {
	marks := []Mark{{Shard: 1, ID: 300}, {Shard: 8, ID: 1}}
	want := Disconnect{Ref: SessionRef{SessionKey: SessionKey{ClientID: "c"}, Epoch: 1}, Reason: DisconnectNormal, Marks: marks}
	b := AppendDisconnect(nil, &want)
	golden(t, "disconnect-marks", b)
	var c Command
	var got Disconnect
	it := Iter{b: b}
	if ok, err := it.Next(&c); !ok || err != nil || got.Decode(c.Payload) != nil || !cmp.Equal(want, got) {
		t.Errorf("read back %+v, %v", got, err)
	}
	answer := Result{Code: OK, Marks: marks}
	b = EncodeResults(nil, []Result{answer})
	golden(t, "result-marks", b)
	if got, err := DecodeResults(b, 1); err != nil || !cmp.Equal([]Result{answer}, got) {
		t.Errorf("read back %+v, %v", got, err)
	}
}

// TestLaterConnect holds the bytes of the fields that came later.
func TestLaterConnect(t *testing.T) {
	for name, want := range map[string]Connect{
		"connect-ask-first": {Key: SessionKey{ClientID: "c"}, Node: "n1", AskFirst: true},
		"connect-ask-end":   {Key: SessionKey{ClientID: "c"}, Node: "n1", AskFirst: true, AskEnd: true},
		"connect-copies":    {Key: SessionKey{ClientID: "c"}, Node: "n1", SeparateCopies: true},
		"connect-due-will":  {Key: SessionKey{ClientID: "c"}, Node: "n1", DueWill: true},
	} {
		b := AppendConnect(nil, &want)
		golden(t, name, b)
		var c Command
		var got Connect
		it := Iter{b: b}
		if ok, err := it.Next(&c); !ok || err != nil || got.Decode(c.Payload) != nil || !cmp.Equal(want, got) {
			t.Errorf("%s: read back %+v, %v", name, got, err)
		}
	}
}

// TestTellLeft holds the bytes of the field that came later.
func TestTellLeft(t *testing.T) {
	want := Disconnect{Ref: SessionRef{SessionKey: SessionKey{ClientID: "c"}, Epoch: 1}, Reason: DisconnectNormal, TellLeft: true}
	b := AppendDisconnect(nil, &want)
	golden(t, "disconnect-tell-left", b)
	var c Command
	var got Disconnect
	it := Iter{b: b}
	if ok, err := it.Next(&c); !ok || err != nil || got.Decode(c.Payload) != nil || !cmp.Equal(want, got) {
		t.Errorf("read back %+v, %v", got, err)
	}
}

// TestReleases holds the bytes of the field that came later.
func TestReleases(t *testing.T) {
	want := []Result{{Code: OK, Epoch: 3, Releases: []uint64{1, 1 << 40}}}
	b := EncodeResults(nil, want)
	golden(t, "results-releases", b)
	if got, err := DecodeResults(b, 1); err != nil || !cmp.Equal(want, got) {
		t.Errorf("read back %+v, %v", got, err)
	}
}

// TestNodeLostTellLeft holds the bytes of the field that came later.
func TestNodeLostTellLeft(t *testing.T) {
	want := NodeLost{Node: "n2", Incarnation: 9, TellLeft: true}
	b := AppendNodeLost(nil, &want)
	golden(t, "node-lost-tell-left", b)
	var c Command
	var got NodeLost
	it := Iter{b: b}
	if ok, err := it.Next(&c); !ok || err != nil || got.Decode(c.Payload) != nil || got != want {
		t.Errorf("read back %+v, %v", got, err)
	}
}

// TestLaterRestore holds the bytes of the fields that came later.
func TestLaterRestore(t *testing.T) {
	for name, want := range map[string]Restore{
		"restore-keep-origin": {Step: RestoreLoad, ID: "op-1", Records: 3, KeepOrigin: true},
		"restore-tell-left":   {Step: RestoreLoad, ID: "op-1", Records: 3, TellLeft: true},
		"restore-forget-ids":  {Step: RestoreLoad, ID: "op-1", Records: 3, ForgetPacketIDs: true},
		"restore-dates":       {Step: RestoreLoad, ID: "op-1", At: 3, BackupAt: 2, BackupClock: 1},
		"restore-ordered":     {Step: RestoreClear, ID: "op-1", Ordered: true},
	} {
		b := AppendRestore(nil, &want)
		golden(t, name, b)
		var c Command
		var got Restore
		it := Iter{b: b}
		if ok, err := it.Next(&c); !ok || err != nil || got.Decode(c.Payload) != nil || !cmp.Equal(want, got) {
			t.Errorf("%s: read back %+v, %v", name, got, err)
		}
	}
}

// TestGoldenLaterConnect holds the bytes of fields that came later.
func TestGoldenLaterConnect(t *testing.T) {
	for name, connect := range map[string]Connect{
		"connect-4":          {Key: SessionKey{ClientID: "c"}, Node: "n1", Since: 300},
		"connect-keep-inbox": {Key: SessionKey{ClientID: "c"}, Node: "n1", KeepInbox: true},
		"connect-released":   {Key: SessionKey{ClientID: "c"}, Node: "n1", Released: true},
	} {
		b := AppendConnect(nil, &connect)
		golden(t, name, b)
		it := Iter{b: b}
		var c Command
		var got Connect
		if ok, err := it.Next(&c); !ok || err != nil || got.Decode(c.Payload) != nil || !cmp.Equal(connect, got) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

// TestSettingsFewExpired holds the bytes of the field that came later.
func TestSettingsFewExpired(t *testing.T) {
	want := ShardSettings{InboxMaxMessages: 7, FewExpired: true}
	b := want.Append(nil)
	golden(t, "settings-few-expired", b)
	var got ShardSettings
	if got.Decode(b) != nil || got != want {
		t.Errorf("read back %+v", got)
	}
}

// TestConfigureKeepParked holds the bytes of the field that came later.
func TestConfigureKeepParked(t *testing.T) {
	want := Configure{Settings: ShardSettings{InboxMaxMessages: 7, InboxQoS0Offline: true}, KeepParked: true}
	b := AppendConfigure(nil, &want)
	golden(t, "configure-keep-parked", b)
	var c Command
	var got Configure
	it := Iter{b: b}
	if ok, err := it.Next(&c); !ok || err != nil || got.Decode(c.Payload) != nil || got != want {
		t.Errorf("read back %+v, %v", got, err)
	}
}

// TestMessageBody holds the bytes of the field that came later.
func TestMessageBody(t *testing.T) {
	want := Message{Topic: []byte("t"), QoS: 1, Publisher: "p", Body: Body{Size: 50 << 20, Upload: 7, ID: 300, Sum: 1 << 63}}
	b := want.Append(nil)
	golden(t, "message-body", b)
	if len(b) != want.Size() {
		t.Errorf("%d bytes, Size says %d", len(b), want.Size())
	}
	got, err := DecodeMessage(b)
	if d := cmp.Diff(want, got); d != "" || err != nil {
		t.Error(d, err)
	}
}

// TestAckWindow holds the bytes of the field that came later.
func TestAckWindow(t *testing.T) {
	want := Ack{Ref: SessionRef{SessionKey: SessionKey{ClientID: "c"}, Epoch: 1}, SentTo: 9, Window: 300}
	b := AppendAck(nil, &want)
	golden(t, "ack-window", b)
	var c Command
	var got Ack
	it := Iter{b: b}
	if ok, err := it.Next(&c); !ok || err != nil || got.Decode(c.Payload) != nil || !cmp.Equal(want, got) {
		t.Errorf("read back %+v, %v", got, err)
	}
}

// TestSharedUpload holds the numbers of shared uploads, on which all nodes must agree.
func TestSharedUpload(t *testing.T) {
	if got := SharedUpload(3, 5); got != 0x8003_0000_0000_0005 || !(Body{Upload: got}).Shared() || (Body{Upload: 5}).Shared() {
		t.Errorf("the number is %#x", got)
	}
}
