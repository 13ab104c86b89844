package decode

import (
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"encoding/json"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// outcome is a value as JSON, or the error.
func outcome(v any, err error) string {
	if err != nil {
		return "failed: " + err.Error()
	}
	text, err := json.Marshal(v)
	if err != nil {
		return "no JSON: " + err.Error()
	}
	return string(text)
}

// expect takes pairs of a payload in hex and its JSON, or ! and a part of the error.
func expect(t *testing.T, decode func([]byte) (any, error), cases [][2]string) {
	t.Helper()
	for _, c := range cases {
		payload, err := hex.DecodeString(strings.ReplaceAll(c[0], " ", ""))
		if err != nil {
			t.Fatal(err)
		}
		got := outcome(decode(payload))
		if part, fails := strings.CutPrefix(c[1], "!"); got != c[1] && (!fails || !strings.Contains(got, part)) {
			t.Errorf("%.60s gives %.300s, want %s", c[0], got, c[1])
		}
	}
}

func TestCBOR(t *testing.T) {
	expect(t, CBOR, [][2]string{
		{"a2 6174 f93e00 01 42ff00", `{"1":"/wA=","t":1.5}`},
		{"83 1bffffffffffffffff 3bffffffffffffffff f97e00", `[18446744073709551615,-18446744073709551616,null]`},
		{"c1 1a514b67b0", `"2013-03-21T20:04:00Z"`},
		{"82 c48221196ab3 c482321bffffffffffffffff", `[273.15,1.8446744073709551615]`},
		{"c4 82 1a7fffffff 01", "!out of range"},
		{"d820 6161", `{"tag":32,"value":"a"}`},
		{"a2 01 01 6131 02", "!field 1: the key occurs twice"},
		{"a1 6174", "!truncated"},
		{"5a7fffffff 00", "!truncated"},
		{"01 01", "!extraneous"},
		{"c2 590100" + strings.Repeat("ff", 256), "!1024 bits"},
		{strings.Repeat("81", 1e5) + "00", "!level 64"},
		{"82" + strings.Repeat("9a00030000"+strings.Repeat("00", 0x30000), 2), "!250000 values"},
	})
}

func TestMessagePack(t *testing.T) {
	expect(t, MessagePack, [][2]string{
		{"82 a174 ca41aa6666 01 c402ff00", `{"1":"/wA=","t":21.3}`},
		{"96 cfffffffffffffffff d38000000000000000 ff ccff c0 c3",
			`[18446744073709551615,-9223372036854775808,-1,255,null,true]`},
		{"93 a0 c400 90", `["","",[]]`},
		{"92 d6ff514b67b0 d7ff77359400514b67b0", `["2013-03-21T20:04:00Z","2013-03-21T20:04:00.5Z"]`},
		{"d4 05 ff", `{"data":"/w==","type":5}`},
		{"81 a161 92 01 cd01", "!field a.1: it is truncated"},
		{"c67fffffff 00", "!truncated"},
		{"dd7fffffff 00", "!truncated"},
		{"81 a161 a1ff", "!field a: a string is not UTF-8"},
		{"81 90 01", "!key of type"},
		{"01 01", "!1 bytes follow"},
		{strings.Repeat("91", 1e5) + "00", "!64 levels"},
		{"dd00040000" + strings.Repeat("00", 0x40000), "!250000 values"},
	})
}

func TestGunzipStopsAtTheLimit(t *testing.T) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if _, err := w.Write(make([]byte, 1<<20)); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	one := hex.EncodeToString(packed.Bytes())
	expect(t, func(payload []byte) (any, error) {
		data, err := Gunzip(payload, 1<<20)
		return len(data), err
	}, [][2]string{
		{one, "1048576"},
		{strings.Repeat(one, 2000), "!max_decompressed, which is 1048576"},
		{one[:len(one)-2], "!truncated"},
		{"7b2274223a32312e352c7d", "!not gzip"},
	})
}

func TestProtobuf(t *testing.T) {
	p, err := NewProtobuf("m.proto", "M", func(name string) ([]byte, error) {
		if name != "m.proto" {
			return nil, errTruncated
		}
		return []byte(`syntax = "proto3"; import "google/protobuf/struct.proto";
			message M { int32 n = 1; optional uint64 eui = 2; M next = 3; repeated sint32 list = 4;
				google.protobuf.Struct object = 5; optional string text = 6; }`), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	var deep []byte
	for range 200 {
		deep = protowire.AppendBytes([]byte{0x1a}, deep)
	}
	expect(t, p.Decode, [][2]string{
		{"10ffffffffffffffffff01 22020102", `{"eui":18446744073709551615,"list":[-1,1],"n":0}`},
		{"08ffffffffffffffffff01 2a090a070a016112022001", `{"list":[],"n":-1,"object":{"a":true}}`},
		{"1a05 0d00000000", "!field next.n: the schema says int32"},
		{"08 8080808020", "!field n: 8589934592 is out of range"},
		{"3205 61", "!field text: it is truncated"},
		{"3201 ff", "!field text: the string is not UTF-8"},
		{"4801", "!field 9: the schema has no such field"},
		{hex.EncodeToString(deep), "!64 levels"},
		{strings.Repeat("2000", 3e5), "!250000 values"},
	})
	p.IgnoreUnknown = true
	expect(t, p.Decode, [][2]string{{"4801 0807", `{"list":[],"n":7}`}})
}
