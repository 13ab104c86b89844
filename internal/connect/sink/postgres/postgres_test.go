package postgres

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

func newSink(t *testing.T, addr, table string) *Sink {
	const file = "{from: a, to: {postgres: {url: 'postgres://u@%s/d?sslmode=disable', table: %q, row: {a: 1}}}}"
	s, err := New(connecttest.Load(t, "", file, addr, table).To.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func TestSQLStateClasses(t *testing.T) {
	fixed, routed := newSink(t, "db.invalid", "t"), newSink(t, "db.invalid", "=topic")
	for want, codes := range map[string]string{
		"dead dead":       "22P02 22001 23502 23503 23505 23514 44000 54000 P0001",
		"refused dead":    "3F000 42P01 42703 42501",
		"refused refused": "0A000 28P01 3D000",
		"retry retry":     "08006 25006 40001 40P01 53100 53300 57014 57P01 58030 ZZ999 1",
	} {
		for code := range strings.FieldsSeq(codes) {
			err := fmt.Errorf("insert: %w", &pgconn.PgError{Code: code})
			got := connecttest.Class(fixed.classify(err)) + " " + connecttest.Class(routed.classify(err))
			if got != want {
				t.Errorf("%s: %s, want %s", code, got, want)
			}
		}
	}
	if got := connecttest.Class(fixed.classify(io.ErrUnexpectedEOF)); got != "retry" {
		t.Errorf("a lost connection: %s", got)
	}
}

// failLogins returns the address of a server that replies to each login with an SQLSTATE.
func failLogins(t *testing.T, code string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			server := pgproto3.NewBackend(conn, conn)
			if _, err := server.ReceiveStartupMessage(); err == nil {
				server.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: code})
				_ = server.Flush()
			}
			_ = conn.Close()
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		serving.Wait()
	})
	return listener.Addr().String()
}

func TestFailedLoginNeverBlamesAMessage(t *testing.T) {
	for code, want := range map[string]string{
		"28P01": "refused", "42501": "refused", "22023": "refused", "57P03": "retry", "53300": "retry",
	} {
		if got, err := connecttest.Store(t, newSink(t, failLogins(t, code), "=topic"), "1"); got != want {
			t.Errorf("%s: %s, want %s: %v", code, got, want, err)
		}
	}
}

func TestLiterals(t *testing.T) {
	for _, c := range []struct {
		value      any
		kind, want string
	}{
		{9007199254740993, "bigint", "9007199254740993"},
		{"x", "text", "x"},
		{"x", "jsonb", `"x"`},
		{rule.Raw(`{"a": 1}`), "jsonb", `{"a": 1}`},
		{rule.Raw(`{"a":"\u0000\\u0000"}`), "jsonb", `{"a":"\ufffd\\u0000"}`},
		{rule.Raw(`"\u0000"`), "json", `"\u0000"`},
		{rule.Raw("[nan]\x00"), "jsonb", "[null]"},
		{rule.Raw("nan"), "text", "nan"},
		{[]byte{0, 255}, "bytea", `\x00ff`},
		{[]any{`a"\`, nil, 1}, "text[]", `{"a\"\\",NULL,"1"}`},
		{[]any{1, 2}, "jsonb", "[1,2]"},
		{1500 * time.Millisecond, "interval", "1500000 microseconds"},
		{time.Unix(1, 0).UTC(), "timestamp with time zone", "1970-01-01T00:00:01Z"},
	} {
		if got, err := literal(c.value, c.kind); err != nil || got != c.want {
			t.Errorf("%v as %s: %s, want %s: %v", c.value, c.kind, got, c.want, err)
		}
	}
}

func TestTableNames(t *testing.T) {
	for name, want := range map[string]string{
		"T": `"T"`, "s.t": `"s"."t"`, `t"x`: `"t""x"`, "": "", "s.": "", "a.b.c": "", "t\x00": "",
		strings.Repeat("t", 64): "",
	} {
		if got, err := quoteTable(name); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %s, want %s: %v", name, got, want, err)
		}
	}
}
