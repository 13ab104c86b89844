package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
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
// skip them all. That needs conflict. An upsert skips the rows that are not newer.
func (s *Sink) skipsConflicts(ctx context.Context, in *insert) (bool, error) {
	table := in.table
	if len(s.keys.Conflict) == 0 {
		if err := s.readAccess(ctx, in); err != nil || !in.unreadable {
			return false, err
		}
	}
	keys, err := readKeys(ctx, s.conn, keysOfTable, table)
	if err != nil {
		return false, err
	}
	switch keyed := slices.ContainsFunc(keys, s.identifies); {
	case in.unreadable:
		if keyed {
			s.warnUnreadable(in)
		}
		return false, nil
	case !keyed:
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

// insertRows stores the records of one table. After a conflict it tells repeated messages from those that would be lost.
func (s *Sink) insertRows(ctx context.Context, in *insert, records []*sink.Record) error {
	inserted, err := in.run(ctx, s.conn, records)
	if err == nil {
		for i, r := range records {
			r.Stored, r.Repeated = true, in.skips && i >= inserted // only their number is known
		}
		return nil
	}
	violation, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || violation.Code != uniqueViolation || len(records) == 0 {
		return err
	}
	k, err := in.violatedKey(ctx, s.conn, violation)
	if err != nil {
		return err
	}
	// A violation with a context comes from a trigger, and so perhaps from another table.
	own := violation.Where == "" && s.keys.Upsert == nil && s.identifies(k)
	if len(records) == 1 {
		return s.settleConflict(ctx, in, k, own, records[0], violation)
	}
	parts := slices.Collect(slices.Chunk(records, 1))
	if own && len(s.keys.Conflict) == 0 && !in.unreadable {
		if parts, err = s.settleRepeated(ctx, in, k, records); err != nil {
			return err
		}
	}
	for _, part := range parts {
		if err := s.insertRows(ctx, in, part); err != nil {
			return err
		}
	}
	return nil
}

// violatedKey returns a key without columns if the error names no index.
func (in *insert) violatedKey(ctx context.Context, conn *pgx.Conn, violation *pgconn.PgError) (_ key, err error) {
	name := [2]string{violation.SchemaName, violation.ConstraintName}
	keys := in.violated[name]
	if keys == nil {
		if keys, err = readKeys(ctx, conn, keyByName, name[0], name[1]); err != nil || len(keys) != 1 {
			return key{}, err
		}
		in.violated[name] = keys
	}
	return keys[0], nil
}

// settleRepeated marks the records that the table has, and divides the others into smaller batches.
func (s *Sink) settleRepeated(ctx context.Context, in *insert, k key, records []*sink.Record) (parts [][]*sink.Record, _ error) {
	matches, err := s.compare(ctx, in, k, true, records)
	if err != nil {
		return nil, err
	}
	var fresh []*sink.Record
	for i, r := range records {
		switch matches[i] {
		case equalRow:
			r.Stored, r.Repeated = true, true
		case differentRow: // only an insert proves the conflict, because the index may be partial
			parts = append(parts, records[i:i+1])
		case noRow:
			fresh = append(fresh, r)
		}
	}
	// The conflict may be within the batch.
	return slices.AppendSeq(parts, slices.Chunk(fresh, (len(records)+1)/2)), nil
}

// settleConflict marks a record as repeated if the table has an equal row, or if the violated key identifies messages
// (own) and is the one in conflict. Otherwise it rejects the record.
func (s *Sink) settleConflict(ctx context.Context, in *insert, k key, own bool, r *sink.Record, violation error) error {
	if own && len(s.keys.Conflict) > 0 {
		r.Stored, r.Repeated = true, true
		return nil
	}
	switch matches, err := s.compare(ctx, in, k, own, []*sink.Record{r}); {
	case err != nil:
		return err
	case matches[0] == equalRow:
		r.Stored, r.Repeated = true, true
	case !own:
		r.Rejected = sink.Reject(fmt.Errorf("%w; if that key identifies a message, name it in conflict", violation))
	case matches[0] == noRow && (in.unreadable || in.filtered):
		s.warnUnreadable(in)
		r.Rejected = sink.Uncompared(violation)
	default:
		r.Rejected = sink.Collision(fmt.Errorf("%w; a different row has this message ID (see conflict)", violation))
	}
	return nil
}
