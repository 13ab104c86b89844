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

// match is what a table has under the key of a record. The query in compare returns these numbers.
type match int

const (
	noRow match = iota
	differentRow
	equalRow
)

// describeAccess selects insert.unreadable and insert.filtered.
const describeAccess = `select not bool_and(has_column_privilege($1::text, c, 'select')) or
	row_security_active($1::text) and not exists (select from pg_policy, unnest(polroles) as grantee
		where polrelid = $1::text::regclass and polpermissive and polcmd in ('r', '*') and
		case when grantee = 0 then true else pg_has_role(grantee, 'usage') end),
	row_security_active($1::text) from unnest($2::text[]) c`

// readAccess tolerates a restricted catalog, because compare also notices a missing privilege.
func (s *Sink) readAccess(ctx context.Context, in *insert) error {
	err := s.conn.QueryRow(ctx, describeAccess, in.table, s.columns).Scan(&in.unreadable, &in.filtered)
	if s.conn.IsClosed() {
		return err
	}
	return nil
}

func (s *Sink) warnUnreadable(in *insert) {
	if !s.warned {
		s.warned = true
		s.warn(sink.CannotCompare("SELECT on the rows of " + in.table))
	}
}

// compare looks up the keys of all records in one query. If the key is made from the message ID, the time of arrival
// may differ.
func (s *Sink) compare(ctx context.Context, in *insert, k key, byID bool, records []*sink.Record) ([]match, error) {
	unset := func(column string) bool { return !slices.Contains(s.columns, column) }
	if in.unreadable || len(k.Columns) == 0 || !byID && slices.ContainsFunc(k.Columns, unset) {
		return make([]match, len(records)), nil
	}
	var params, aliases, keyTests []string
	tests := []string{"true"}
	for i, column := range s.columns {
		params, aliases = append(params, fmt.Sprintf("$%d::text[]", i+1)), append(aliases, fmt.Sprint("c", i))
		name, value := pgx.Identifier{"t", column}.Sanitize(), fmt.Sprintf("batch.c%d::%s", i, in.sizedTypes[i])
		fixed := func(r *sink.Record) bool { return !slices.Contains(r.Data.(*sink.Row).Arrival, column) }
		switch inKey := slices.Contains(k.Columns, column); {
		case inKey && len(records) == 1 && records[0].Data.(*sink.Row).Values[i] == nil: // NULLS NOT DISTINCT
			keyTests = append(keyTests, name+" is null")
		case inKey:
			keyTests = append(keyTests, name+" = "+value)
		case byID && !slices.ContainsFunc(records, fixed):
			tests = append(tests, fmt.Sprintf("(%s is null) = (%s is null)", name, value))
		default:
			tests = append(tests, name+"::text is not distinct from "+value+"::text") // json has no equality
		}
	}
	arrays, err := in.arrays(records)
	if err != nil {
		return nil, err
	}
	query := fmt.Sprintf(`select (select coalesce(1 + bool_or(%s)::int, 0) from %s t where %s)
		from unnest(%s) with ordinality as batch(%s, n) order by n`,
		strings.Join(tests, " and "), in.table, strings.Join(keyTests, " and "),
		strings.Join(params, ", "), strings.Join(aliases, ", "))
	rows, _ := s.conn.Query(ctx, query, arrays...) // the rows report the error
	matches, err := pgx.CollectRows(rows, pgx.RowTo[match])
	if answer, ok := errors.AsType[*pgconn.PgError](err); ok && strings.HasPrefix(answer.Code, "42") {
		in.unreadable = answer.Code == insufficientPrivilege
		return make([]match, len(records)), nil
	}
	return matches, err
}
