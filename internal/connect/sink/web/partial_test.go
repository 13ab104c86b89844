package web

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

func TestInfluxConfirmsTheBadLinesThatVersion3Names(t *testing.T) {
	for _, c := range []struct {
		status       int
		answer, want string
	}{
		{400, `{"data":[{"line_number":2},{"line_number":4}]}`, "stored dead stored dead"},
		{400, `{"data":[{"line_number":2},{"line_nu`, "open dead open open"},
		{400, `{"data":[{"line_number":3}]}`, "open open open open"},
		{200, "<html>", "open open open open"},
		{404, "", "open open open open"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.RequestURI == "/api/v3/write_lp?accept_partial=true&db=b&precision=nanosecond" {
				http.Error(w, c.answer, c.status)
			} else if body, _ := io.ReadAll(r.Body); bytes.Contains(body, []byte("n/a")) {
				http.Error(w, "wrong type", http.StatusBadRequest)
			} else {
				w.WriteHeader(http.StatusNoContent)
			}
		}))
		t.Cleanup(server.Close)
		x := influx(t, server.URL, "org: o, bucket: b, fields: {v: =payload}")
		batch := connecttest.Records(t, x, "1", `"n/a"`, "3", `"n/a"`)
		err := x.Store(t.Context(), batch)
		var got []string
		for _, r := range batch {
			if r.Settled() || !sink.IsRejection(err) {
				got = append(got, connecttest.Class(cmp.Or(r.Rejected, err)))
			} else {
				got = append(got, "open")
			}
		}
		if strings.Join(got, " ") != c.want || (x.partial != "") != (c.status == 400) {
			t.Errorf("%+v: %s, next at %q: %v", c, got, x.partial, err)
		}
	}
}
