package clickhouse

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

func TestTableWithoutFsyncIsRefused(t *testing.T) {
	for _, c := range []struct {
		settings, keys string
		refused        bool
	}{
		{"index_granularity = 8192", "", true},
		{"fsync_after_insert = 1", "", true},
		{"fsync_after_insert = 1, fsync_part_directory = 1", "", false},
		{"index_granularity = 8192", "allow_no_fsync: true", false},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(serverHeader, "test")
			fmt.Fprintf(w, `{"data": [{"engine": "MergeTree", "engine_full": "MergeTree SETTINGS %s"}]}`, c.settings)
		}))
		t.Cleanup(server.Close)
		const file = "{from: a, to: {clickhouse: {url: %q, table: t, row: {v: =payload}, %s}}}"
		s := New(connecttest.Load(t, "", file, server.URL, c.keys).To.ClickHouse)
		t.Cleanup(s.Close)
		if _, err := s.checkEngine(t.Context(), "t"); (err != nil) != c.refused || c.refused && !sink.IsRefusal(err) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
