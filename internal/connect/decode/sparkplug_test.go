package decode

import (
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

func fixture(t *testing.T, name string) []byte {
	text, err := os.ReadFile("testdata/sparkplug.txt")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "\n"+name+" ")
	line, _, _ := strings.Cut(rest, "\n")
	payload, err := base64.StdEncoding.DecodeString(line)
	if err != nil || len(payload) == 0 {
		t.Fatal(name, err)
	}
	return payload
}

// readings is NAME=VALUE for each metric, or the error.
func readings(v any, err error) string {
	if err != nil {
		return err.Error()
	}
	var all []string
	for _, m := range objects(v.(map[string]any)["metrics"]) {
		all = append(all, fmt.Sprint(m["name"], "=", outcome(m["value"], nil)))
	}
	return strings.Join(all, " ")
}

func TestAnAliasNeverGetsAWrongName(t *testing.T) {
	const unknown = "alias 1 has no name"
	for steps, want := range map[string]string{
		"NBIRTH/n:nbirth NDATA/n:data1":                      "temp=22.7",
		"NBIRTH/n:nbirth NDATA/n:untyped1":                   "offset=-7",
		"NBIRTH/n:nbirth NBIRTH/n:swapped NDATA/n:data1":     "offset=22.7",
		"NBIRTH/n:nbirth DBIRTH/n/d:dbirth1 DDATA/n/d:data2": "rpm=22.7",
		"NBIRTH/n:nbirth DBIRTH/n/d:dbirth1 NDATA/n:data2":   "temp=22.7",
		"NBIRTH/n:nbirth NCMD/n:ndeath NDATA/n:data1":        "temp=22.7",
		"NDATA/n:data1":                                                      unknown,
		"NBIRTH/n:nbirth NDATA/other:data1":                                  unknown,
		"NBIRTH/n:nbirth DDATA/n/d:data1":                                    unknown,
		"NBIRTH/n:nbirth NDATA/n:data2":                                      unknown,
		"NBIRTH/n:nbirth NDATA/n:data2 NDATA/n:data1":                        unknown,
		"NBIRTH/n:nbirth NDEATH/n:ndeath NDATA/n:data1":                      unknown,
		"NBIRTH/n:nbirth NBIRTH/n:clash NDATA/n:data1":                       unknown,
		"NBIRTH/n:nbirth reset NDATA/n:data1":                                unknown,
		"NBIRTH/n:nbirth DBIRTH/n/d:dbirth1 NBIRTH/n:nbirth DDATA/n/d:data1": unknown,
		"NBIRTH/n:clash":                                                     "the same alias 1",
		"DDATA/n:data1":                                                      "the topic is not",
	} {
		var s Sparkplug
		var got string
		for step := range strings.FieldsSeq(steps) {
			if topic, name, ok := strings.Cut(step, ":"); ok {
				got = readings(s.Decode("spBv1.0/g/"+topic, fixture(t, name)))
			} else {
				s.Reset()
			}
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s gives %s, want %s", steps, got, want)
		}
	}
}

func TestSequenceNumbersWrap(t *testing.T) {
	var s Sparkplug
	got := readings(s.Decode("spBv1.0/g/NBIRTH/n", fixture(t, "nbirth")))
	data := append(fixture(t, "data1"), 0x18) // the last seq counts
	for seq := range uint64(300) {
		got = readings(s.Decode("spBv1.0/g/NDATA/n", protowire.AppendVarint(data, (seq+1)%256)))
	}
	if got != "temp=22.7" {
		t.Error(got)
	}
	readings(s.Decode("spBv1.0/g/NDEATH/n", fixture(t, "ndeath")))
	if s.bytes != 0 || len(s.nodes) != 0 {
		t.Errorf("%d bytes are left", s.bytes)
	}
}

func TestSparkplugTypes(t *testing.T) {
	const want = `i8=-128 i32=-70000 i64=-9007199254740993 u32=4294967295 u64=18446744073709551615 on=true ` +
		`at="2026-01-02T03:04:05.006Z" none=null raw="/wA=" set=[{"k":"a","v":-1}] m1/rpm=900`
	payload := fixture(t, "types")
	v, err := new(Sparkplug).Decode("spBv1.0/g/NBIRTH/n", payload)
	if got := readings(v, err); got != want || !strings.Contains(outcome(v, err), `{"Quality":192}`) {
		t.Error(got, outcome(v, err))
	}
	got := readings(new(Sparkplug).Decode("spBv1.0/g/NBIRTH/n", payload[:20]))
	if !strings.Contains(got, "field metrics: it is truncated") {
		t.Error(got)
	}
	for element, cases := range map[string][][2]string{
		"Int16":   {{"feff 0300", "[-2,3]"}, {"fe", "!no Int16Array"}},
		"Float":   {{"0000c03f", "[1.5]"}},
		"Boolean": {{"03000000 a0", "[true,false,true]"}, {"09000000 a0", "!truncated"}},
		"String":  {{"7800 797a00", `["x","yz"]`}},
	} {
		expect(t, func(data []byte) (any, error) { return array(data, element, new(counter)) }, cases)
	}
}
