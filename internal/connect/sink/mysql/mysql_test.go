package mysql

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

func newSink(t *testing.T, table string) *Sink {
	const file = "{from: a, to: {mysql: {url: 'mysql://db.invalid/d', username: u, table: %q, row: {a: 1}}}}"
	s, err := New(connecttest.Load(t, "", file, table).To.MySQL)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestErrorClasses(t *testing.T) {
	fixed, routed := newSink(t, "t"), newSink(t, "=topic")
	// With a constant table, with one that the message chose, and at the login.
	for want, codes := range map[string]string{
		"dead dead refused":       "1048/23000 1406/22001 1265/01000 1366/HY000 3819/HY000 1644/45000 1118/42000",
		"refused dead refused":    "1146/42S02 1054/42S22 1142/42000 1364/HY000 1049/42000",
		"refused refused refused": "1045/28000",
		"retry retry retry":       "1213/40001 1205/HY000 1290/HY000 1114/HY000 1040/08004 1203/42000 1053/08S01",
		"retry retry refused":     "9999/HY000",
	} {
		for code := range strings.FieldsSeq(codes) {
			reply := &driver.MySQLError{SQLState: [5]byte([]byte(code[5:]))}
			if _, err := fmt.Sscanf(code, "%d/", &reply.Number); err != nil {
				t.Fatal(err)
			}
			got := fmt.Sprint(connecttest.Class(fixed.classify(reply)), " ",
				connecttest.Class(routed.classify(reply)), " ", connecttest.Class(classifyLogin(reply)))
			if got != want {
				t.Errorf("%s: %s, want %s", code, got, want)
			}
		}
	}
	if got := connecttest.Class(fixed.classify(io.ErrUnexpectedEOF)); got != "retry" {
		t.Errorf("a lost connection: %s", got)
	}
}

func TestConversions(t *testing.T) {
	const rejected = "rejected"
	for _, c := range []struct {
		kind  string
		value any
		want  string
	}{
		{"bigint(20) unsigned", json.Number("18446744073709551615"), "18446744073709551615"},
		{"bigint unsigned", json.Number("18446744073709551616"), rejected},
		{"int", 2.0, "2"},
		{"int", "010", "10"},
		{"int", "0x10", rejected},
		{"int", "1e999999999", rejected},
		{"tinyint(1)", true, "1"},
		{"bit(64)", -1, rejected},
		{"year(4)", 24, rejected},
		{"decimal(10,2)", 1e3, "1000.00"},
		{"double(5,1)", 1.25, rejected},
		{"float", 21.3, "21.3"},
		{"float", 16777217, rejected},
		{"datetime(6)", time.Unix(1, 123456789), "1970-01-01 00:00:01.123456"},
		{"datetime", "2026-07-01 12:00:00+0200", "2026-07-01 10:00:00"},
		{"datetime", 1782907200, rejected},
		{"date", "2026-07-01T00:00:00+02:00", "2026-07-01"},
		{"date", "2026-07-01T12:00:00Z", rejected},
		{"time(1)", "12:00:00.50", "12:00:00.50"},
		{"time", 1200, rejected},
		{"set('a','it''s')", "it's,a", "it's,a"},
		{"enum('a','b')", "a','b", rejected},
		{"json", "x", `"x"`},
		{"json", rule.Raw("[nan]"), "[null]"},
		{"binary(2)", "x", rejected},
		{"text", []byte{255}, rejected},
	} {
		arg, err := newColumn(0, "c", c.kind, nil).convert(c.value)
		got := fmt.Sprint(arg)
		if err != nil {
			got = rejected
		}
		if got != c.want {
			t.Errorf("%v as %s: %s, want %s: %v", c.value, c.kind, got, c.want, err)
		}
	}
}

func TestTableNames(t *testing.T) {
	s := newSink(t, "t")
	for name, want := range map[string]string{
		"T": "`d`.`T`", "s.t`x": "`s`.`t``x`", "": "", "s.": "", "a.b.c": "", "t?": "", "t\xff": "",
		strings.Repeat("t", 65): "",
	} {
		database, table, err := s.splitTable(name)
		if got := quote(database) + "." + quote(table); (err == nil) != (want != "") || err == nil && got != want {
			t.Errorf("%q: %s, want %s: %v", name, got, want, err)
		}
	}
}

func TestBinaryLogMustBeSynced(t *testing.T) {
	for logBin, refused := range map[string]bool{"ON": true, "OFF": false} {
		err := requireFsync(map[string]string{"log_bin": logBin, "sync_binlog": "0"})
		if sink.IsRefusal(err) != refused || refused && !strings.Contains(err.Error(), "set sync_binlog to 1") {
			t.Errorf("log_bin %s: %v", logBin, err)
		}
	}
}
