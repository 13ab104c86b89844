package clickhouse

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// table has the columns that the rule fills, in the order of Sink.columns.
type table struct {
	name    string
	format  string // the part of an insert that follows the name
	columns []*column
	views   []string // the queries of its materialized views
}

func (s *Sink) loadTable(ctx context.Context, name string) (*table, error) {
	described, err := s.query(ctx, "DESCRIBE TABLE "+quote("`", name))
	if err != nil {
		return nil, err
	}
	t, quoted := &table{name: name}, make([]string, len(s.columns))
	for i, wanted := range s.columns {
		at := slices.IndexFunc(described, func(row map[string]string) bool { return row["name"] == wanted })
		if at < 0 {
			return nil, sink.Misdirected(s.keys.Table, fmt.Errorf("the table %s has no column %s", name, wanted))
		}
		c := newColumn(wanted, described[at]["type"], s.keys.Row[wanted])
		t.columns, quoted[i] = append(t.columns, c), quote("`", wanted)
	}
	t.format = " (" + strings.Join(quoted, ", ") + ") FORMAT JSONEachRow"
	hasViews, err := s.checkEngine(ctx, name)
	if err == nil && hasViews {
		t.views = s.loadViews(ctx, name)
		sink.Unverified(ctx, "whether the materialized views accept every row: one that fails duplicates its batch")
	}
	return t, err
}

// checkEngine refuses a table that would lose its rows at a restart.
func (s *Sink) checkEngine(ctx context.Context, name string) (hasViews bool, err error) {
	rows, err := s.query(ctx, "SELECT engine, engine_full, sorting_key, "+
		"toString(length(dependencies_table)) AS views FROM system.tables "+
		"WHERE database = "+quote("'", s.keys.Database)+" AND name = "+quote("'", name))
	if err != nil {
		return false, err
	}
	if len(rows) == 0 {
		return false, sink.Misdirected(s.keys.Table, fmt.Errorf("the table %s is not in system.tables", name))
	}
	if key := rows[0]["sorting_key"]; strings.HasSuffix(rows[0]["engine"], "ReplacingMergeTree") && !s.hasID(key) {
		sink.Advise(ctx, "the table %s keeps only one of the messages with the same (%s): to keep all, "+
			"add a column with =id to its sorting key", name, key)
	}
	hasViews = rows[0]["views"] != "0"
	switch engine := rows[0]["engine"]; {
	case engine == "Memory", engine == "Buffer", engine == "Null" && !hasViews:
		return false, sink.Misdirected(s.keys.Table,
			fmt.Errorf("the table %s has the engine %s, which does not write an insert to disk", name, engine))
	case !strings.HasSuffix(engine, "MergeTree"):
		sink.Unverified(ctx, "whether the rows are durable, because the table has the engine %s", engine)
	case strings.HasPrefix(engine, "Shared"): // ClickHouse Cloud writes to object storage
	case !s.keys.AllowNoFsync:
		return hasViews, s.requireFsync(ctx, name, rows[0]["engine_full"])
	}
	return hasViews, nil
}

var namePattern = regexp.MustCompile(`\w+|` + quotedName)

// hasID reports whether a sorting key includes a column that the rule fills with the message ID.
func (s *Sink) hasID(key string) bool {
	return slices.ContainsFunc(namePattern.FindAllString(key, -1), func(name string) bool {
		return s.keys.Row[unquoteName.Replace(name)].Uses("id")
	})
}

var fsyncPattern = regexp.MustCompile(`\b(fsync_\w+) = '?(\w+)`)

// requireFsync refuses a table unless its definition or the server's defaults enable fsync.
func (s *Sink) requireFsync(ctx context.Context, name, definition string) error {
	on := map[string]bool{}
	defaults, err := s.query(ctx, "SELECT name, value FROM system.merge_tree_settings WHERE name LIKE 'fsync%'")
	for _, row := range defaults {
		on[row["name"]] = row["value"] == "1"
	}
	for _, match := range fsyncPattern.FindAllStringSubmatch(definition, -1) {
		on[match[1]] = match[2] == "1" || match[2] == "true"
	}
	switch {
	case on["fsync_after_insert"] && on["fsync_part_directory"]:
		return nil
	case err != nil:
		return fmt.Errorf("read the fsync settings of the table %s: %w", name, err)
	}
	return sink.Misdirected(s.keys.Table, fmt.Errorf("a power failure of the ClickHouse host can lose acknowledged messages: "+
		"set fsync_after_insert and fsync_part_directory to 1 for the table %s, or accept that with allow_no_fsync", name))
}

// appendRow appends one line, or nothing if a value does not fit its column.
func (t *table) appendRow(lines []byte, values []any) (_ []byte, err error) {
	b := append(lines, '{')
	for i, c := range t.columns {
		if i > 0 {
			b = append(b, ',')
		}
		if b, err = c.appendField(b, values[i]); err != nil {
			return lines, err
		}
	}
	return append(b, "}\n"...), nil
}
