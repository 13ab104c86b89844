package clickhouse

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
)

// currentServer imitates what Debian's old server cannot show in integration/connect.
func currentServer(t *testing.T, insert http.HandlerFunc) *Sink {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(serverHeader, "test")
		switch body, _ := io.ReadAll(r.Body); {
		case r.URL.Query().Has("query"):
			insert(w, r)
		case strings.Contains(string(body), "system.settings"):
			fmt.Fprint(w, `{"data": [{"name": "async_insert"}, {"name": "wait_for_async_insert"},
				{"name": "distributed_foreground_insert"}, {"name": "insert_deduplication_token"}]}`)
		default:
			fmt.Fprint(w, `{"data": [{"name": "v", "type": "Int8", "engine": "SharedMergeTree"}]}`)
		}
	}))
	t.Cleanup(server.Close)
	const file = "{from: a, to: {clickhouse: {url: %q, table: t, row: {v: =payload}}}}"
	s := New(connecttest.Load(t, "", file, server.URL).To.ClickHouse)
	t.Cleanup(s.Close)
	return s
}

func TestOnlyAnEmptyReplyIsSuccess(t *testing.T) {
	for _, c := range []struct {
		status                    int
		header, value, body, want string
	}{
		{200, "X-ClickHouse-Summary", "{}", "", "stored"},
		{200, "X-ClickHouse-Summary", "{}", "Code: 252. DB::Exception: Too many parts", "retry"},
		{200, "Content-Length", "999", "\r\n__exception__\r\ntag\r\nCode: 469. DB::Exception: Constraint", "dead"},
		{200, "Content-Length", "999", "", "retry"},
		{200, exceptionHeader, "319", "", "retry"},
		{200, "Content-Type", "text/html", "<html>Log in</html>", "refused"},
		{302, "Location", "/", "", "refused"},
		{500, exceptionHeader, "497", "Not enough privileges", "refused"},
		{500, exceptionHeader, "252", "Too many partitions for single INSERT block", "dead"},
		{500, exceptionHeader, "32", "Attempt to read after eof: Cannot parse Int32 from String", "dead"},
		{500, exceptionHeader, "32", "Attempt to read after eof: while receiving packet", "retry"},
		{502, "Server", "proxy", "", "retry"},
	} {
		s := currentServer(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(c.header, c.value)
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		})
		if got, err := connecttest.Store(t, s, "1"); got != c.want {
			t.Errorf("%+v: got %s: %v", c, got, err)
		}
	}
}

func TestEmptyReplyOfAProxyIsNoSuccess(t *testing.T) {
	s := currentServer(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Del(serverHeader) })
	if got, err := connecttest.Store(t, s, "1"); got != "retry" {
		t.Errorf("got %s: %v", got, err)
	}
}

func TestInsertsWaitAndAreNeverDeduplicated(t *testing.T) {
	requests := make(chan url.Values, 2)
	s := currentServer(t, func(_ http.ResponseWriter, r *http.Request) { requests <- r.URL.Query() })
	for range 2 {
		if _, err := connecttest.Store(t, s, "1"); err != nil {
			t.Fatal(err)
		}
	}
	first, second := <-requests, <-requests
	if first.Get(tokenSetting) == second.Get(tokenSetting) {
		t.Error("two inserts have the same token")
	}
	for name, want := range map[string]string{
		"async_insert": "0", "wait_for_async_insert": "1", "distributed_foreground_insert": "1",
		"wait_end_of_query": "1", "insert_distributed_sync": "",
	} {
		if got := first.Get(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func TestOutageOfAViewRepeatsOnlyOneRow(t *testing.T) {
	const rowBytes = int64(len("{\"v\":1}\n"))
	var rows, inserts atomic.Int64
	s := currentServer(t, func(w http.ResponseWriter, r *http.Request) {
		if rows.Add(r.ContentLength / rowBytes); inserts.Add(1) <= 4 {
			http.Error(w, "Code: 252. Too many parts: while pushing to view db.sums. (TOO_MANY_PARTS)", http.StatusInternalServerError)
		}
	})
	batch := connecttest.Records(t, s, "1", "2", "3", "4", "5")
	for range 3 {
		err := s.Store(t.Context(), batch)
		if connecttest.Class(err) != "retry" || !strings.Contains(err.Error(), "materialized view db.sums:") {
			t.Fatalf("got %v", err)
		}
	}
	if err := s.Store(t.Context(), batch); err != nil || rows.Load() != 5+3+5 {
		t.Errorf("the server got %d rows, want 13: %v", rows.Load(), err)
	}
}
