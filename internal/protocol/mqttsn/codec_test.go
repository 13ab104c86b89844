package mqttsn

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"
)

func unhex(t testing.TB, text string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

type vector struct {
	wire   string
	packet Packet
}

// vectors are written by hand from the layouts in sections 5.4 and 5.5.
func vectors() []vector {
	return []vector{
		{"05 00 07 0384", &Advertise{GatewayID: 7, Duration: 900}},
		{"03 01 02", &SearchGW{Radius: 2}},
		{"03 02 07", &GWInfo{GatewayID: 7}},
		{"05 02 07 0a01", &GWInfo{GatewayID: 7, Address: []byte{10, 1}}},
		{"08 04 04 01 003c 6162", &Connect{CleanSession: true, ProtocolID: 1, Duration: 60, ClientID: "ab"}},
		{"06 04 08 02 0100", &Connect{Will: true, ProtocolID: 2, Duration: 256}},
		{"03 05 03", &Connack{Code: NotSupported}},
		{"02 06", &WillTopicReq{}},
		{"04 07 50 77", &WillTopic{QoS: 2, Retain: true, Topic: "w"}},
		{"02 07", &WillTopic{}},
		{"02 08", &WillMsgReq{}},
		{"04 09 00ff", &WillMsg{Data: []byte{0, 255}}},
		{"09 0a 0102 0304 612f62", &Register{TopicID: 0x102, MsgID: 0x304, TopicName: "a/b"}},
		{"07 0b 0102 0304 01", &Regack{TopicID: 0x102, MsgID: 0x304, Code: Congestion}},
		{"08 0c a0 0102 0304 78", &Publish{Dup: true, QoS: 1, TopicID: 0x102, MsgID: 0x304, Data: []byte("x")}},
		{"07 0c 52 6162 0001", &Publish{QoS: 2, Retain: true, TopicType: TopicShort, TopicID: 0x6162, MsgID: 1}},
		{"07 0c 61 0007 0000", &Publish{QoS: QoSMinusOne, TopicType: TopicPredefined, TopicID: 7}},
		{"07 0d 0102 0304 02", &Puback{TopicID: 0x102, MsgID: 0x304, Code: InvalidTopicID}},
		{"04 0e 0304", &Pubcomp{MsgID: 0x304}},
		{"04 0f 0304", &Pubrec{MsgID: 0x304}},
		{"04 10 0304", &Pubrel{MsgID: 0x304}},
		{"08 12 c0 0304 612f23", &Subscribe{Dup: true, QoS: 2, MsgID: 0x304, TopicName: "a/#"}},
		{"07 12 21 0304 0007", &Subscribe{QoS: 1, TopicType: TopicPredefined, MsgID: 0x304, TopicID: 7}},
		{"08 13 20 0102 0304 00", &Suback{QoS: 1, TopicID: 0x102, MsgID: 0x304}},
		{"06 14 00 0304 23", &Unsubscribe{MsgID: 0x304, TopicName: "#"}},
		{"07 14 02 0304 6162", &Unsubscribe{TopicType: TopicShort, MsgID: 0x304, TopicID: 0x6162}},
		{"04 15 0304", &Unsuback{MsgID: 0x304}},
		{"02 16", &Pingreq{}},
		{"04 16 6162", &Pingreq{ClientID: "ab"}},
		{"02 17", &Pingresp{}},
		{"02 18", &Disconnect{}},
		{"04 18 0e10", &Disconnect{Duration: 3600}},
		{"04 1a 20 77", &WillTopicUpd{QoS: 1, Topic: "w"}},
		{"02 1a", &WillTopicUpd{}},
		{"03 1b 03", &WillTopicResp{Code: NotSupported}},
		{"03 1c 78", &WillMsgUpd{Data: []byte("x")}},
		{"03 1d 00", &WillMsgResp{}},
		{"05 fe 02 beef 0217", &Encapsulated{Radius: 2, NodeID: []byte{0xbe, 0xef}, Packet: &Pingresp{}}},
		{"ff 09" + strings.Repeat("00", 253), &WillMsg{Data: make([]byte, 253)}},
		{"01 0102 09" + strings.Repeat("00", 254), &WillMsg{Data: make([]byte, 254)}},
		{"04 fe 00 01 01 0102 09" + strings.Repeat("00", 254),
			&Encapsulated{NodeID: []byte{1}, Packet: &WillMsg{Data: make([]byte, 254)}}},
	}
}

func TestVectors(t *testing.T) {
	covered := map[Type]bool{}
	for _, v := range vectors() {
		covered[v.packet.Type()] = true
		wire := unhex(t, v.wire)
		if got, err := Decode(wire); err != nil || !reflect.DeepEqual(got, v.packet) {
			t.Errorf("Decode(%s) = %+v, %v; want %+v", v.wire, got, err, v.packet)
		}
		if got, err := Append([]byte("pre"), v.packet); err != nil || !bytes.Equal(got, append([]byte("pre"), wire...)) {
			t.Errorf("Append(%+v) = %x, %v; want %s", v.packet, got, err, v.wire)
		}
		for n := range wire {
			if p, err := Decode(wire[:n]); !errors.Is(err, ErrLength) {
				t.Errorf("the first %d bytes of %s give %+v, %v", n, v.wire, p, err)
			}
		}
		if p, err := Decode(append(wire, 0)); !errors.Is(err, ErrLength) {
			t.Errorf("%s with a trailing byte gives %+v, %v", v.wire, p, err)
		}
	}
	for i := range 256 {
		_, err := Decode([]byte{2, byte(i)})
		known, named := !errors.Is(err, ErrType), !strings.HasPrefix(Type(i).String(), "type ")
		if known != covered[Type(i)] || named != known {
			t.Errorf("%v: decoded %v, named %v, has a vector %v", Type(i), known, named, covered[Type(i)])
		}
	}
}

func TestDecodesWhatClientsSend(t *testing.T) {
	for _, v := range []vector{
		{"01 0004 16", &Pingreq{}},                    // the long header on a short packet
		{"04 18 0000", &Disconnect{}},                 // a duration of 0
		{"03 07 20", &WillTopic{}},                    // flags without a topic
		{"06 04 f3 01 0000", &Connect{ProtocolID: 1}}, // unused flags
		{"01 0006 fe fd 01 0217", &Encapsulated{Radius: 1, NodeID: []byte{1}, Packet: &Pingresp{}}},
	} {
		if got, err := Decode(unhex(t, v.wire)); err != nil || !reflect.DeepEqual(got, v.packet) {
			t.Errorf("Decode(%s) = %+v, %v; want %+v", v.wire, got, err, v.packet)
		}
	}
}

func TestDecodeErrors(t *testing.T) {
	for wire, want := range map[string]error{
		"00 16":                     ErrLength,
		"01 0003 16":                ErrLength,
		"03 17 00":                  ErrLength, // a body where there is none
		"03 18 00":                  ErrLength, // half a duration
		"06 0c 00 0001 00":          ErrLength,
		"08 12 01 0001 000700":      ErrLength, // a predefined ID of three bytes
		"02 fe 0217":                ErrLength, // no Ctrl field
		"07 0c 03 0001 0001":        ErrMalformed,
		"06 12 03 0001 61":          ErrMalformed,
		"06 14 03 0001 61":          ErrMalformed,
		"02 03":                     ErrType,
		"04 fe 00 01 04fe0001 0217": ErrType,
	} {
		if p, err := Decode(unhex(t, wire)); p != nil || !errors.Is(err, want) {
			t.Errorf("Decode(%s) = %+v, %v; want %v", wire, p, err, want)
		}
	}
}

func TestEncodeErrors(t *testing.T) {
	if b, err := Encode(&Publish{Data: make([]byte, MaxPacket-9)}); err != nil || len(b) != MaxPacket {
		t.Errorf("the largest PUBLISH has %d bytes, %v", len(b), err)
	}
	for i, tc := range []struct {
		packet Packet
		want   error
	}{
		{nil, ErrType},
		{&Publish{Data: make([]byte, MaxPacket-8)}, ErrTooLarge},
		{&Publish{QoS: 3}, ErrMalformed},
		{&Subscribe{TopicType: 3}, ErrMalformed},
		{&Encapsulated{Radius: 4, Packet: &Pingreq{}}, ErrMalformed},
		{&Encapsulated{NodeID: make([]byte, MaxNodeID+1), Packet: &Pingreq{}}, ErrTooLarge},
		{&Encapsulated{Packet: &Encapsulated{Packet: &Pingreq{}}}, ErrType},
		{&Encapsulated{}, ErrType},
	} {
		if b, err := Append([]byte("pre"), tc.packet); !errors.Is(err, tc.want) || string(b) != "pre" {
			t.Errorf("case %d: %d bytes, %v; want %v", i, len(b), err, tc.want)
		}
	}
}

func TestShortTopics(t *testing.T) {
	if id, ok := ShortID("ab"); !ok || id != 0x6162 || ShortName(id) != "ab" {
		t.Errorf("ab has the ID %#x (%v), which is %q", id, ok, ShortName(id))
	}
	for _, name := range []string{"", "a", "abc", "äb"} {
		if _, ok := ShortID(name); ok {
			t.Errorf("%q counts as a short topic", name)
		}
	}
}

// FuzzDecode checks that what decodes also encodes, without growing, and decodes to the same packet again.
func FuzzDecode(f *testing.F) {
	for _, v := range vectors() {
		f.Add(unhex(f, v.wire))
	}
	f.Fuzz(func(t *testing.T, datagram []byte) {
		p, err := Decode(datagram)
		if err != nil {
			if p != nil || !errors.Is(err, ErrLength) && !errors.Is(err, ErrType) && !errors.Is(err, ErrMalformed) {
				t.Fatalf("Decode = %+v, %v", p, err)
			}
			return
		}
		wire, err := Encode(p)
		if err != nil || len(wire) > len(datagram) {
			t.Fatalf("Encode(%+v) = %x, %v", p, wire, err)
		}
		if again, err := Decode(wire); err != nil || !reflect.DeepEqual(again, p) {
			t.Fatalf("%+v came back as %+v, %v", p, again, err)
		}
	})
}
