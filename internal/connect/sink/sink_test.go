package sink_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

func TestErrorClasses(t *testing.T) {
	table := func(text string) *rule.Value {
		const file = "{from: a, to: {postgres: {url: db.invalid, table: %q, row: {a: 1}}}}"
		return connecttest.Load(t, "", file, text).To.Postgres.Table
	}
	untrusted := &tls.CertificateVerificationError{Err: io.EOF}
	for name, c := range map[string]struct {
		err  error
		want string
	}{
		"unknown":               {io.EOF, "retry"},
		"busy":                  {&sink.BusyError{Err: io.EOF}, "retry"},
		"wrapped rejection":     {fmt.Errorf("x: %w", sink.Reject(io.EOF)), "dead"},
		"wrapped refusal":       {fmt.Errorf("x: %w", sink.Refuse(io.EOF)), "refused"},
		"refusal of rejection":  {sink.Refuse(sink.Reject(io.EOF)), "refused"},
		"untrusted certificate": {fmt.Errorf("x: %w", untrusted), "refused"},
		"name from the file":    {sink.Misdirected(table("t"), io.EOF), "refused"},
		"name from the message": {sink.Misdirected(table("=topic"), io.EOF), "dead"},
		"the message's topic":   {sink.Misdirected(nil, io.EOF), "dead"},
	} {
		if got := connecttest.Class(c.err); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
	if sink.IsRefusal(sink.Reject(sink.Refuse(io.EOF))) {
		t.Error("a rejection does not hide the refusal in it")
	}
}

func TestMarkSettlesOnlyStoredAndRejectedRecords(t *testing.T) {
	var stored, rejected, open sink.Record
	if err := stored.Mark(nil); err != nil || !stored.Stored {
		t.Errorf("success: %+v, %v", stored, err)
	}
	if err := rejected.Mark(sink.Reject(io.EOF)); err != nil || rejected.Stored || !rejected.Settled() {
		t.Errorf("a rejection: %+v, %v", rejected, err)
	}
	for _, failure := range []error{io.EOF, sink.Refuse(io.EOF)} {
		if err := open.Mark(failure); !errors.Is(err, failure) || open.Settled() {
			t.Errorf("%s: %+v, %v", connecttest.Class(failure), open, err)
		}
	}
}

func TestElement(t *testing.T) {
	m := connecttest.Message("\xff")
	m.ID, m.Client = "7", "sensor"
	m.Add("unit", "C")
	in := rule.NewInput(m, rule.FormatJSON)
	const want = `{"client":"sensor","id":"7","payload_base64":"/w==","time":"1970-01-01T00:00:01Z",` +
		`"topic":"a/b","user":{"unit":"C"}}`
	if got, err := sink.Element(in, false, rule.Raw(m.Payload)); err != nil || string(got) != want {
		t.Errorf("a plain payload: %s, %v", got, err)
	}
	if got, err := sink.Element(in, true, map[string]any{"t": 1}); err != nil || string(got) != `{"t":1}` {
		t.Errorf("a body: %s, %v", got, err)
	}
}
