package mysql

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

func TestJSONColumnRejectsIntegersThatMySQLRounds(t *testing.T) {
	c := newColumn(0, "a", "json", newSink(t, "t").keys.Row["a"])
	for document, kept := range map[string]bool{
		`[18446744073709551615,-9223372036854775808,1e30,0.12345678901234567890123]`: true,
		`{"\"":"18446744073709551616"}`:                                              true,
		`{"\\":18446744073709551616}`:                                                false,
		`[1,-9223372036854775809]`:                                                   false,
	} {
		if _, err := c.convert(rule.Raw(document)); (err == nil) != kept {
			t.Errorf("%s: %v", document, err)
		}
	}
}
