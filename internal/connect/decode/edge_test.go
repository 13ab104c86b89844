package decode

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// pb encodes pairs of a field number and an int, a string or bytes.
func pb(pairs ...any) (data []byte) {
	for pair := range slices.Chunk(pairs, 2) {
		switch field := protowire.Number(pair[0].(int)); v := pair[1].(type) {
		case int:
			data = appendVarint(data, field, uint64(v))
		case string:
			data = appendBytes(data, field, []byte(v))
		case []byte:
			data = appendBytes(data, field, v)
		}
	}
	return data
}

func compressed[W io.WriteCloser](t *testing.T, open func(io.Writer) W, payload []byte) []byte {
	var body bytes.Buffer
	w := open(&body)
	if _, err := w.Write(payload); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	return pb(4, "SPBV1.0_COMPRESSED", 5, body.Bytes())
}

func TestWhatEdgeNodesSend(t *testing.T) {
	session := func(n int) []byte { return pb(1, "bdSeq", 4, 4, 11, n) }
	birth := pb(3, 0, 2, session(7), 2, pb(1, "t", 2, 1, 4, 2, 10, 0),
		2, pb(1, "pump", 2, 2, 4, 19, 18, pb(2, pb(1, "rpm", 2, 1, 4, 3, 10, 0))))
	data := func(seq int) []byte { return pb(3, seq, 2, pb(2, 1, 10, 0xfffe)) }
	bits := pb(1, "b", 4, 32, 16, append(binary.LittleEndian.AppendUint32(nil, 200_000), make([]byte, 25_000)...))
	table := func(nameBytes, rows int) []byte {
		set := append(pb(2, strings.Repeat("c", nameBytes), 3, 3), bytes.Repeat(pb(4, pb(1, pb(1, 1))), rows)...)
		return pb(3, 1, 2, pb(1, "s", 4, 16, 17, set))
	}
	for name, c := range map[string]struct {
		steps   []any // after the birth
		want    string
		rebirth bool
	}{
		"a late will":  {[]any{"NDEATH", pb(2, session(6)), "NDATA", data(1)}, "t=-2", false},
		"its own will": {[]any{"NDEATH", pb(2, session(7)), "NDATA", data(1)}, "has no name", true},
		"a record":     {[]any{"NRECORD", pb(3, 1), "NDATA", data(2)}, "t=-2", false},
		"no type":      {[]any{"NDATA", pb(3, 9, 2, pb(1, "t", 10, 1))}, "type is unknown", true},
		"a new type":   {[]any{"NDATA", pb(3, 1, 2, pb(1, "t", 4, 99, 10, 1))}, "type is unknown", false},
		"a command":    {[]any{"NCMD", data(1)}, "has no name", false},
		"gzip":         {[]any{"NDATA", compressed(t, gzip.NewWriter, data(1))}, "t=-2", false},
		"deflate":      {[]any{"NDATA", compressed(t, zlib.NewWriter, data(1))}, "t=-2", false},
		"a bomb": {
			[]any{"NDATA", compressed(t, zlib.NewWriter, make([]byte, 2<<20))}, "max_decompressed", false,
		},
		"a member's alias": {
			[]any{"NDATA", pb(3, 1, 2, pb(2, 2, 18, pb(2, pb(2, 1, 10, 900))))}, "pump/rpm=900", false,
		},
		"before 1970":   {[]any{"NDATA", pb(3, 1, 2, pb(1, "d", 4, 13, 11, -1000))}, "1969-12-31T23:59:59Z", false},
		"many arrays":   {[]any{"NDATA", pb(3, 1, 2, bits, 2, bits)}, "250000 values", false},
		"a long column": {[]any{"NDATA", table(2000, 1)}, "1024 bytes", false},
		"many columns":  {[]any{"NDATA", table(1000, 20_000)}, "250000 values", false},
	} {
		var s Sparkplug
		v, err := s.Decode("spBv1.0/g/NBIRTH/n", birth)
		for step := range slices.Chunk(c.steps, 2) {
			v, err = s.Decode(fmt.Sprint("spBv1.0/g/", step[0], "/n"), step[1].([]byte))
		}
		if got := readings(v, err); !strings.Contains(got, c.want) || errors.As(err, new(*NoBirthError)) != c.rebirth {
			t.Errorf("%s gives %.200s (%T), want %s", name, got, err, c.want)
		}
	}
}

func TestNestedPropertySets(t *testing.T) {
	inner := pb(1, "v", 2, pb(1, 1, 3, 0xff))
	set := pb(1, "one", 2, pb(1, 20, 9, inner), 1, "all", 2, pb(1, 21, 10, pb(1, inner)))
	got := outcome(new(Sparkplug).Decode("spBv1.0/g/DRECORD/n/d", pb(2, pb(1, "event", 9, set))))
	if !strings.Contains(got, `"properties":{"all":[{"v":-1}],"one":{"v":-1}}`) {
		t.Error(got)
	}
}

func TestWholeFloatsKeepTheirDigits(t *testing.T) {
	expect(t, MessagePack, [][2]string{{"93 ca4f000000 ca41aa6666 ca7f800000", "[2147483648,21.3,null]"}})
}

func TestHostState(t *testing.T) {
	for _, c := range [][3]string{
		{"spBv1.0/STATE/h", `{"online":false,"timestamp":1000}`, `"online":false,"time":"1970-01-01T00:00:01Z"`},
		{"STATE/h", "ONLINE", `"host":"h","metrics":[],"online":true`},
	} {
		if got := outcome(new(Sparkplug).Decode(c[0], []byte(c[1]))); !strings.Contains(got, c[2]) {
			t.Errorf("%s gives %s", c[0], got)
		}
	}
}

func TestRebirthRequestsBackOff(t *testing.T) {
	var r Rebirths
	var asked []int64
	for second := range int64(3000) {
		if second >= 1000 && second < 2990 {
			continue // the node is healthy
		}
		if _, _, due := r.Request(&NoBirthError{Group: "g", Node: "n"}, time.Unix(second, 0)); due {
			asked = append(asked, second)
		}
	}
	if got := fmt.Sprint(asked); got != "[0 5 15 35 75 155 315 615 915 2990 2995]" {
		t.Error(got)
	}
	topic, payload, _ := r.Request(&NoBirthError{Group: "g", Node: "other"}, time.Unix(2999, 0))
	if got := readings(new(Sparkplug).Decode(topic, payload)); got != "Node Control/Rebirth=true" {
		t.Error(topic, got)
	}
}

func TestProtobufExtensions(t *testing.T) {
	files := map[string]string{
		"top.proto": `syntax = "proto2"; message Top { optional int32 n = 1; extensions 2 to 9; }`,
		"new.proto": `syntax = "proto3"; import "port.proto"; import "top.proto";
			message New { bytes b = 1; Top top = 2; }`,
		"port.proto": `syntax = "proto2"; package v; import "top.proto"; extend Top { optional sint32 n = 2; }`,
	}
	read := func(name string) ([]byte, error) {
		if files[name] == "" {
			return nil, fs.ErrNotExist
		}
		return []byte(files[name]), nil
	}
	p, err := NewProtobuf("port.proto", "Top", read)
	if err != nil {
		t.Fatal(err)
	}
	expect(t, p.Decode, [][2]string{
		{"0801 1003", `{"[v.n]":-2,"n":1}`}, {"1200", "!the schema says sint32"}, {"1801", "!no such field"},
	})
	if p, err = NewProtobuf("new.proto", "New", read); err != nil {
		t.Fatal(err)
	}
	expect(t, p.Decode, [][2]string{{"1202 1003", `{"b":"","top":{"[v.n]":-2}}`}})
}
