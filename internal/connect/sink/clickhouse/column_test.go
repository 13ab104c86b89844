package clickhouse

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// TestNewerTypes covers the types that the server of integration/connect lacks.
func TestNewerTypes(t *testing.T) {
	for _, c := range [][3]string{ // the last one is empty for a rejected value
		{"DateTime64(3, 'Asia/Tokyo')", `"2026-07-01 12:00:00.123+02:00"`, `"2026-07-01T10:00:00.123Z"`},
		{"DateTime64(9)", `"2263-01-01"`, ""},
		{"Date32", `"1950-01-01"`, `"1950-01-01"`},
		{"Bool", "true", "1"},
		{"Bool", "2", ""},
		{"Int128", "-18446744073709551616", "-18446744073709551616"},
		{"LowCardinality(Nullable(String))", "null", "null"},
		{"Map(LowCardinality(String), Decimal(3, 1))", `{"b": 2, "a": 1.5}`, `{"a":1.5,"b":2.0}`},
		{"Map(String, UInt8)", `{"a": 256}`, ""},
		{"SimpleAggregateFunction(max, UInt8)", "256", ""},
		{"JSON", `{"a": [1]}`, `{"a":[1]}`},
		{"IPv4", "null", ""},
		{"Tuple(\n    a UInt8,\n    `b, c` Nullable(Decimal(3, 1)))", `{"a": "1"}`, `{"a":1,"b, c":null}`},
		{"Tuple(a UInt8)", `{"a": 300}`, ""},
		{"Tuple(a UInt8)", `{"a": 1, "b": 2}`, ""},
		{"Tuple(a UInt8, b String)", `{"a": 1}`, ""},
		{"Tuple(Enum8('a), ' = 1), Decimal(3, 1))", `["a), ", 2]`, `["a), ",2.0]`},
		{"Map(Enum8('a' = 1, 'b' = 2), UInt8)", `{"a": 256}`, ""},
		{"Point", "[null, 1]", ""},
	} {
		v, err := rule.Raw(c[1]).Decode()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := newColumn("v", c[0], nil).encode(nil, v); string(got) != c[2] || (err != nil) != (c[2] == "") {
			t.Errorf("%q: got %s, error %v", c, got, err)
		}
	}
}
