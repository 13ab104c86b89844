package command

import "testing"

// termsSamples are the commands of shares with terms, for TestGolden.
func termsSamples() []sample {
	end := EndShare{Tenant: "acme", Filter: "$share/g/a/#", Share: 17}
	terms := ShareTerms{Identify: true, HasKeep: true, KeepS: 604800, Strategy: ShareHashTopic}
	sub := Subscribe{Ref: SessionRef{Epoch: 1}, Subs: []Subscription{{Filter: end.Filter, Terms: terms}}}
	set := Configure{Settings: ShardSettings{
		ShareMaxMessages: 7, ShareMaxBytes: 16 << 30, KeptOverflow: OverflowDropOldest, WillIDs: true,
	}}
	return []sample{
		{"end-share", KindEndShare, AppendEndShare(nil, &end), end, decoded[EndShare]},
		{"subscribe-terms", KindSubscribe, AppendSubscribe(nil, &sub), sub, decoded[Subscribe]},
		{"configure-terms", KindConfigure, AppendConfigure(nil, &set), set, decoded[Configure]},
	}
}

func TestMessageID(t *testing.T) {
	// The example of RFC 9562, appendix A.6.
	id := NewMessageID(0x017f22e279b0, 0xcc3, 0x18c4dc0c0c07398f<<2)
	if id.String() != "017f22e2-79b0-7cc3-98c4-dc0c0c07398f" {
		t.Errorf("id %s", id)
	}
	m := fullMessage()
	m.ID, m.Identify = m.DeriveID(m.PublishedAt, 3, 9), true // replicas of all versions must derive the same
	b := m.Append(nil)
	golden(t, "message-id", b)
	if got, err := DecodeMessage(b); err != nil || got.ID != m.ID || !got.Identify || len(b) != m.Size() {
		t.Errorf("read back %+v, %v; %d bytes, Size says %d", got, err, len(b), m.Size())
	}
	if _, err := DecodeMessage(putBytes(nil, 10, id[:15])); err == nil {
		t.Error("a short id was taken")
	}
}
