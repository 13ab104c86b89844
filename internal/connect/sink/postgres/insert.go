package postgres

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// typesLast is how long the types of a table are believed. A column that became wider fails no statement.
const typesLast = 10 * time.Second

// columnTypes names types without their length. A cast to varchar(5) would cut a longer text in silence,
// while the assignment to the column refuses it. The second name has the precision of a type that rounds.
const columnTypes = `select attname::text, format_type(coalesce(nullif(typbasetype, 0), atttypid), -1),
	format_type(coalesce(nullif(typbasetype, 0), atttypid), case when format_type(coalesce(nullif(typbasetype, 0), atttypid), null)
		~ '^(character|bit)' then -1 else greatest(atttypmod, typtypmod) end)
	from pg_attribute join pg_type on pg_type.oid = atttypid
	where attrelid = $1::text::regclass and attnum > 0 and not attisdropped`

// insert is the statement for one table.
type insert struct {
	table string // quoted
	sql   string
	types []string
	// sizedTypes round a value as its column does, for comparisons.
	sizedTypes []string
	// written has the constants of text columns as the file has them, by column.
	written map[int]string
	skips   bool // rows that conflict
	made    time.Time
	// unreadable says that the user can read no stored row, and filtered that row-level security may hide some.
	unreadable, filtered bool
	// violated caches the result of keyByName.
	violated map[[2]string][]key
}

func quoteTable(name string) (string, error) {
	parts := strings.Split(name, ".")
	bad := func(part string) bool { return part == "" || len(part) > 63 || strings.Contains(part, "\x00") }
	if len(parts) > 2 || slices.ContainsFunc(parts, bad) {
		return "", fmt.Errorf("%q is neither TABLE nor SCHEMA.TABLE", name)
	}
	return pgx.Identifier(parts).Sanitize(), nil
}

// durableCommit overrides a server that replies before the commit is on disk. It is part of each transaction,
// because a pooler may run each one in another session.
const durableCommit = `select set_config('synchronous_commit', 'on', true)
	where current_setting('synchronous_commit') = 'off'`

var textTypes = []string{"text", "character varying", "bpchar", "citext", "name"}

func (s *Sink) newInsert(ctx context.Context, table string) (*insert, error) {
	quoted, err := quoteTable(table)
	if err != nil {
		return nil, err
	}
	var name, kind, sized string
	kinds, sizedKinds := map[string]string{}, map[string]string{}
	rows, _ := s.conn.Query(ctx, columnTypes, quoted) // the rows report the error
	_, err = pgx.ForEachRow(rows, []any{&name, &kind, &sized}, func() error {
		kinds[name], sizedKinds[name] = kind, sized
		return nil
	})
	if err != nil {
		return nil, err
	}
	in := &insert{table: quoted, written: map[int]string{}, violated: map[[2]string][]key{}, made: time.Now()}
	if in.skips, err = s.skipsConflicts(ctx, in); err != nil {
		return nil, err
	}
	var names, casts, arrays []string
	for i, column := range s.columns {
		// The server says best that a column is missing.
		name, kind := pgx.Identifier{column}.Sanitize(), cmp.Or(kinds[column], "text")
		in.types, names, casts = append(in.types, kind), append(names, name), append(casts, name+"::"+kind)
		in.sizedTypes = append(in.sizedTypes, sizedKinds[column])
		arrays = append(arrays, fmt.Sprintf("$%d::text[]", i+1))
		if text, constant := s.keys.Row[column].Constant(); constant && slices.Contains(textTypes, kind) {
			in.written[i] = text
		}
	}
	if s.keys.Upsert != nil {
		in.sql = s.upsertSQL(quoted, names, casts, arrays)
		return in, nil
	}
	in.sql = fmt.Sprintf("insert into %s (%s) select %s from unnest(%s) as batch(%[2]s)",
		quoted, strings.Join(names, ", "), strings.Join(casts, ", "), strings.Join(arrays, ", "))
	if in.skips {
		in.sql += " on conflict do nothing"
	}
	return in, nil
}

// run commits the rows in one round trip, and returns how many the server has inserted.
func (in *insert) run(ctx context.Context, conn *pgx.Conn, records []*sink.Record) (inserted int, err error) {
	arrays, err := in.arrays(records)
	if err != nil {
		return 0, err
	}
	var transaction pgx.Batch
	transaction.Queue(durableCommit)
	transaction.Queue(in.sql, arrays...).Exec(func(tag pgconn.CommandTag) error {
		inserted = int(tag.RowsAffected())
		return nil
	})
	err = conn.SendBatch(ctx, &transaction).Close()
	return inserted, err
}

// arrays returns the parameters of the statement: the values of each column.
func (in *insert) arrays(records []*sink.Record) ([]any, error) {
	arrays := make([]any, len(in.types))
	for column, kind := range in.types {
		texts := make([]*string, len(records))
		for i, record := range records {
			r := record.Data.(*sink.Row)
			if r.Values[column] == nil {
				continue
			}
			text, err := literal(r.Values[column], kind)
			if err != nil {
				return nil, sink.Reject(fmt.Errorf("column %s: %w", r.Columns[column], err))
			}
			text = cmp.Or(in.written[column], text)
			texts[i] = &text
		}
		arrays[column] = texts
	}
	return arrays, nil
}

// literal writes a value in the text form of a type.
func literal(v any, kind string) (string, error) {
	encode := rule.Text
	switch v := v.(type) {
	case []any:
		if strings.HasSuffix(kind, "[]") {
			return arrayLiteral(v, strings.TrimSuffix(kind, "[]"))
		}
	case time.Duration:
		if kind == "interval" {
			return fmt.Sprintf("%d microseconds", v.Microseconds()), nil
		}
	case string, time.Time:
		if kind == "json" || kind == "jsonb" {
			encode = rule.JSON
		}
	}
	if raw, ok := v.(rule.Raw); ok && (kind == "json" || kind == "jsonb") {
		v = raw.Repaired()
	}
	text, err := encode(v)
	if kind == "jsonb" && bytes.Contains(text, []byte(`\u0000`)) {
		return nulEscapes.Replace(string(text)), err
	}
	if kind == "bytea" {
		return `\x` + hex.EncodeToString(text), err
	}
	return string(text), err
}

// nulEscapes replaces the one character that jsonb cannot hold. An escaped backslash begins no escape.
var nulEscapes = strings.NewReplacer(`\\`, `\\`, `\u0000`, `\ufffd`)

var arrayEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

func arrayLiteral(list []any, kind string) (string, error) {
	items := make([]string, len(list))
	for i, v := range list {
		if v == nil {
			items[i] = "NULL"
			continue
		}
		text, err := literal(v, kind)
		if err != nil {
			return "", err
		}
		items[i] = `"` + arrayEscapes.Replace(text) + `"`
	}
	return "{" + strings.Join(items, ",") + "}", nil
}
