package rule

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestNumbersKeepTheirDigits(t *testing.T) {
	const object = `{"a":12118257989336576001,"b":12118257989336576002,"d":0.12345678901234567890123,` +
		`"t":21.100000000000001,"l":[{"v":21.100000000000001},{"v":1}],"huge":1e999,"s":"[9007199254740993]"}`
	for source, want := range map[string]string{
		`=payload.a`:                                          "12118257989336576001",
		`=[payload.d ?? 0, payload.huge]`:                     "[0.12345678901234567890123,1e999]",
		`="x" + string(payload.b)`:                            "x12118257989336576002",
		`=toJSON(payload.a)`:                                  "12118257989336576001",
		`=fromJSON(payload.s)`:                                "[9007199254740993]",
		`=[payload.a == payload.b, payload.a in [payload.a]]`: "[false,true]",
		`=map(sortBy(payload.l, .v), .v)`:                     "[1,21.100000000000001]",
		`=[payload.t > 20, payload.t == 21.1, payload.t in [21.1], payload.a > 0]`: "[true,true,true,true]",
		`=[-payload.t, payload.t * 2, round(payload.t)]`:                           "[-21.1,42.2,21]",
		`=[int(payload.t), float(payload.t)]`:                                      "[21,21.1]",
		`=[sum(payload.l, .v), sum(map(payload.l, .v)), max(map(payload.l, .v))]`:  "[22.1,22.1,21.1]",
		`=type(payload.t)`:                      "float",
		`=payload.l != [] ? payload.l[0].v : 0`: "21.100000000000001",
		`=fromUnixNano(1782907200123456789)`:    "2026-07-01T12:00:00.123456789Z",
		`=fromUnixMilli(1782907200123)`:         "2026-07-01T12:00:00.123Z",
		`=fromUnix("1782907200")`:               "2026-07-01T12:00:00Z",
	} {
		if got := outcome(source, object); got != want {
			t.Errorf("%s gives %s, want %s", source, got, want)
		}
	}
	if got := outcome("=int(payload.a)", object); !strings.HasPrefix(got, "failed") {
		t.Errorf("an int of more than 63 bits: %s", got)
	}
}

func TestPayloadsOfRealDevices(t *testing.T) {
	for _, c := range [][3]string{
		{`=topic endsWith "/SENSOR" && payload.ENERGY != nil`, "Online", "false"},
		{`=topic != "" && payload.ENERGY != nil`, "Online", "failed: the payload is not JSON"},
		{`=[payload][0]`, `{"a":nan,"b":[-NaN,+inf,Infinity],"c":"nan \" inf"}`,
			`{"a":null,"b":[null,null,null],"c":"nan \" inf"}`},
		{`=payload.t`, "{\"t\":21.5}\x00", "21.5"},
		{`=payload.t`, `{"t":banana}`, "failed: the payload is not JSON"},
		{`=payload.t > 1`, `{}`, "failed: line 1: invalid operation: <nil> > int (1:11): a field is missing"},
		{`=fromBase64(payload.d)`, `{"d":"Af+A"}`, "\x01\xff\x80"},
		{`={d: [fromBase64(payload.d)]}`, `{"d":"Af+A"}`, "failed: JSON cannot hold"},
		{`=toJSON([fromBase64(payload.d)])`, `{"d":"Af+A"}`, "failed: line 1: JSON cannot hold"},
		{`=[payload.s]`, `{"s":"\ufffd \\ufffd"}`, "[\"\ufffd \\\\ufffd\"]"},
	} {
		if got := outcome(c[0], c[1]); !strings.HasPrefix(got, c[2]) {
			t.Errorf("%s of %s gives %s, want %s", c[0], c[1], got, c[2])
		}
	}
}

func parse(t *testing.T, text string) *Value {
	var v Value
	if err := yaml.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	return &v
}

func TestConstantsStayAsWritten(t *testing.T) {
	for _, text := range []string{"010", "2.10", "12e3", "0x1F", "True", "1_000", "2024-01-01"} {
		if got, err := parse(t, text).Name(input(""), ""); err != nil || got != text {
			t.Errorf("%s becomes %s: %v", text, got, err)
		}
	}
	const list = "[0.12345678901234567890123,123456789012345678901234567890,2.5]"
	if got, err := parse(t, list).Bytes(input("")); err != nil || string(got) != list {
		t.Errorf("%s becomes %s: %v", list, got, err)
	}
}

func TestWarningsOfAForgottenEqualsSign(t *testing.T) {
	for text, want := range map[string]int{
		"payload.temp": 1, "a/${clientid}": 1, "{a: [id, 'levels[1]'], b: fromUnix(payload.t)}": 3,
		"=payload.temp": 0, `="id"`: 0, "[payloads, users.csv, timeline, 7, $SYS/x]": 0,
	} {
		if got := parse(t, text).Warnings(); len(got) != want {
			t.Errorf("%s: %q, want %d warnings", text, got, want)
		}
	}
}
