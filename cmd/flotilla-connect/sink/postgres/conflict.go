package postgres

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/sink"
)

const uniqueViolation = "23505"

// keyColumns selects the key columns of the index i, and whether ON CONFLICT works with it. An expression has
// the empty name.
const keyColumns = `select distinct array(
		select coalesce(attname::text, '') from unnest(i.indkey[0:i.indnkeyatts - 1]) as k(num)
		left join pg_attribute on attrelid = i.indrelid and attnum = k.num),
	i.indimmediate and i.indisunique from pg_index i `

const (
	// keysOfTable includes the keys that only a partition has.
	keysOfTable = keyColumns + `where (i.indisunique or i.indisexclusion) and i.indrelid in (
		select $1::text::regclass union select inhrelid from pg_inherits where inhparent = $1::text::regclass)`
	keyByName = keyColumns + `join pg_class c on c.oid = i.indexrelid join pg_namespace n on n.oid = relnamespace
		where nspname = $1::text and relname = $2::text`
)

// key is a unique index or an exclusion constraint.
type key struct {
	Columns   []string
	Skippable bool
}

func readKeys(ctx context.Context, conn *pgx.Conn, query string, args ...any) ([]key, error) {
	rows, _ := conn.Query(ctx, query, args...) // the rows report the error
	return pgx.CollectRows(rows, pgx.RowToStructByPos[key])
}

// identifies reports whether a key is the one in conflict or, without conflict, is made from the message ID.
func (s *Sink) identifies(k key) bool {
	if len(s.keys.Conflict) > 0 {
		return slices.Equal(slices.Sorted(slices.Values(k.Columns)), slices.Sorted(slices.Values(s.keys.Conflict)))
	}
	return slices.ContainsFunc(k.Columns, func(column string) bool { return s.keys.Row[column].Uses("id") })
}

// skipsConflicts reports whether every conflict in a table is a repeated message, so that the statement may
// skip them all. Only conflict can declare that. An upsert skips the rows that are not newer.
func (s *Sink) skipsConflicts(ctx context.Context, table string) (bool, error) {
	if len(s.keys.Conflict) == 0 {
		return false, nil
	}
	keys, err := readKeys(ctx, s.conn, keysOfTable, table)
	if err != nil {
		return false, err
	}
	if !slices.ContainsFunc(keys, s.identifies) {
		return false, sink.Misdirected(s.keys.Table,
			fmt.Errorf("conflict: %s has no unique key of %s", table, strings.Join(s.keys.Conflict, ", ")))
	}
	if s.keys.Upsert != nil {
		if slices.ContainsFunc(keys, func(k key) bool { return s.identifies(k) && !k.Skippable }) {
			return false, sink.Misdirected(s.keys.Table,
				fmt.Errorf("upsert: the key of %s is deferrable or an exclusion constraint", table))
		}
		return true, nil
	}
	other := func(k key) bool { return !k.Skippable || !s.identifies(k) }
	return !slices.ContainsFunc(keys, other), nil
}

// insertRows stores the records of one table. After a conflict it inserts them one by one, to tell repeated
// messages from those that would be lost. earlier are the preceding records of the batch.
func (s *Sink) insertRows(ctx context.Context, statement *insert, records, earlier []*sink.Record) error {
	inserted, err := statement.run(ctx, s.conn, records)
	if err == nil {
		for i, r := range records {
			r.Stored, r.Repeated = true, statement.skips && i >= inserted // only their number is known
		}
		return nil
	}
	violation, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case !ok || violation.Code != uniqueViolation || len(records) == 0:
		return err
	case len(records) == 1:
		return s.settleConflict(ctx, statement, records[0], earlier, violation)
	}
	for i := range records {
		if err := s.insertRows(ctx, statement, records[i:i+1], records[:i]); err != nil {
			return err
		}
	}
	return nil
}

// settleConflict marks a record as repeated if the violated key is the one in conflict, or if the table has an
// equal row. Otherwise it rejects the record.
func (s *Sink) settleConflict(
	ctx context.Context, in *insert, r *sink.Record, earlier []*sink.Record, violation *pgconn.PgError,
) error {
	keys, err := readKeys(ctx, s.conn, keyByName, violation.SchemaName, violation.ConstraintName)
	if err != nil {
		return err
	}
	// A violation with a context comes from a trigger, and so perhaps from another table.
	own := len(keys) == 1 && violation.Where == "" && s.keys.Upsert == nil && s.identifies(keys[0])
	same := func(e *sink.Record) bool { return e.Stored && reflect.DeepEqual(e.Data, r.Data) }
	if own && (len(s.keys.Conflict) > 0 || slices.ContainsFunc(earlier, same)) {
		r.Repeated = true
	} else if len(keys) == 1 {
		r.Repeated, err = s.hasRow(ctx, in, keys[0], own, r)
	}
	switch {
	case err != nil && !errors.Is(err, errUnreadable):
		return err
	case r.Repeated:
		r.Stored = true
	case own && err != nil:
		r.Rejected = sink.Reject(fmt.Errorf("%w; %w", violation, err))
	case own:
		r.Rejected = sink.Reject(fmt.Errorf("%w; a different row has this message ID, so the key needs another column", violation))
	default:
		r.Rejected = sink.Reject(fmt.Errorf("%w; if that key identifies a message, name it in conflict", violation))
	}
	return nil
}

// hasRow looks up a key, and reports whether its row has all values of the record. If the key is made from the
// message ID, the time of arrival may differ.
func (s *Sink) hasRow(ctx context.Context, in *insert, k key, byID bool, r *sink.Record) (found bool, err error) {
	if !byID && slices.ContainsFunc(k.Columns, func(column string) bool { return !slices.Contains(s.columns, column) }) {
		return false, nil
	}
	row, tests := r.Data.(*sink.Row), make([]string, len(s.columns))
	for i, column := range s.columns {
		name, value := pgx.Identifier{column}.Sanitize(), fmt.Sprintf("($%d::text[])[1]::%s", i+1, in.sizedTypes[i])
		switch {
		case slices.Contains(k.Columns, column) && row.Values[i] != nil:
			tests[i] = name + " = " + value
		case byID && slices.Contains(row.Arrival, column):
			tests[i] = fmt.Sprintf("(%s is null) = (%s is null)", name, value)
		default:
			tests[i] = name + "::text is not distinct from " + value + "::text" // json has no equality
		}
	}
	arrays, err := in.arrays([]*sink.Record{r})
	if err != nil {
		return false, err
	}
	query := fmt.Sprintf("select exists (select from %s where %s)", in.table, strings.Join(tests, " and "))
	err = s.conn.QueryRow(ctx, query, arrays...).Scan(&found)
	if answer, ok := errors.AsType[*pgconn.PgError](err); ok && strings.HasPrefix(answer.Code, "42") {
		return false, errUnreadable
	}
	return found, err
}
