package command

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func deviceCommandSamples() []sample {
	key := SessionKey{Tenant: "t", ClientID: "c"}
	m := Message{Topic: []byte("a"), Payload: []byte("start"), QoS: 1, HasExpiry: true, Expiry: 60, Command: true}
	send := DeviceCommand{Key: key, ID: "x", Message: m.Append(nil), RefuseNew: true}
	ack := Ack{Ref: SessionRef{SessionKey: key, Epoch: 3}, Commands: []DeviceOutcome{{Seq: 1}, {Seq: 2, Code: 0x87}, {Seq: 3, Dropped: "denied"}}}
	keyed := Publish{Message: []byte("message"), Flags: Relay, Key: &PublishKey{Hash: [16]byte{1, 15: 2}, Content: 1 << 63}}
	keep := Configure{Settings: ShardSettings{CommandKeepS: 60}}
	return []sample{
		{"device-command", KindDeviceCommand, AppendDeviceCommand(nil, &send), send, decoded[DeviceCommand]},
		{"ack-receipts", KindAck, AppendAck(nil, &ack), ack, decoded[Ack]},
		{"publish-receipts", KindPublish, AppendPublish(nil, &keyed), keyed, decoded[Publish]},
		{"configure-receipts", KindConfigure, AppendConfigure(nil, &keep), keep, decoded[Configure]},
	}
}

func TestResultWithReceipt(t *testing.T) {
	want := []Result{
		{Code: OK, Receipt: &Receipt{Topic: "a", State: Unconfirmed, Reason: "expired", Code: 0x87, CreatedAt: 1, ExpiresAt: 2, EndedAt: 3}},
		{Code: Duplicate, Receipt: &Receipt{}},
	}
	b := EncodeResults(nil, want)
	golden(t, "results-receipt", b)
	if got, err := DecodeResults(b, 2); err != nil || !cmp.Equal(want, got) {
		t.Errorf("read back %+v, %v", got, err)
	}
	unknown := EncodeResults(nil, []Result{{Code: OK, Receipt: &Receipt{State: Unconfirmed + 1}}})
	if _, err := DecodeResults(unknown, 1); !errors.Is(err, ErrMalformed) {
		t.Errorf("an unknown state: %v", err)
	}
}

func TestMalformedPublishKey(t *testing.T) {
	for name, b := range map[string][]byte{"short hash": putBytes(nil, 7, []byte{1}), "content without a hash": putUint(nil, 8, 1)} {
		if err := new(Publish).Decode(b); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
