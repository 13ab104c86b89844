package clickhouse

import (
	"context"
	"crypto/rand"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

const tokenSetting = "insert_deduplication_token"

// insertSettings override the user's profile in every insert.
var insertSettings = map[string]string{
	// An asynchronous insert can fail for the rows of another client. A table can still enable it.
	"async_insert": "0", "wait_for_async_insert": "1",
	// By default, a Distributed table only queues the rows. The setting has been renamed.
	"distributed_foreground_insert": "1", "insert_distributed_sync": "1", "skip_unavailable_shards": "0",
	// Two different messages can yield identical blocks. A random token also covers the newer settings that
	// enable deduplication.
	"insert_deduplicate": "0", tokenSetting: "",
	// These would drop rows or values silently.
	"input_format_allow_errors_num": "0", "input_format_allow_errors_ratio": "0",
	"input_format_skip_unknown_fields": "0", "materialized_views_ignore_errors": "0",
	"timeout_overflow_mode": "throw",
	// This accepts a time zone.
	"date_time_input_format": "best_effort",
}

// connect logs in and learns which settings the server has, because it rejects unknown ones.
func (s *Sink) connect(ctx context.Context) error {
	if s.settings != nil {
		return nil
	}
	names := strings.Join(slices.Sorted(maps.Keys(insertSettings)), "', '")
	known, err := s.query(ctx, "SELECT name FROM system.settings WHERE name IN ('"+names+"')")
	if err != nil {
		return err
	}
	s.settings = url.Values{}
	for _, row := range known {
		s.settings.Set(row["name"], insertSettings[row["name"]])
	}
	return nil
}

func (s *Sink) insert(ctx context.Context, t *table, rows []byte) error {
	params := maps.Clone(s.settings)
	params.Set("query", "INSERT INTO "+quote("`", t.name)+t.format)
	if params.Has(tokenSetting) {
		params.Set(tokenSetting, rand.Text())
	}
	err := s.post(ctx, params, rows, isEmpty)
	if lacksTable(err) && sink.IsRejection(err) {
		// The missing table may be the target of a view. If it is this one, the next attempt fails to load it.
		return sink.Refuse(err)
	}
	return err
}

func isEmpty(reply []byte) bool { return len(reply) == 0 }
