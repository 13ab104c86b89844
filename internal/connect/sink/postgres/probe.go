package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// describeColumns selects the fields of column.
const describeColumns = `select attname::text, format_type(atttypid, atttypmod),
	case when atttypid in ('varchar'::regtype, 'bpchar'::regtype) then atttypmod - 4 else 0 end,
	attnotnull or typnotnull, atthasdef or attidentity <> '' or typdefault is not null,
	coalesce((select min(s.oid::regclass::text) from pg_attrdef d
		join pg_depend on classid = 'pg_attrdef'::regclass and objid = d.oid and refclassid = 'pg_class'::regclass
		join pg_class s on s.oid = refobjid where adrelid = attrelid and adnum = attnum and
		case when s.relkind = 'S' then not has_sequence_privilege(s.oid, 'usage, update') end), '')
	from pg_attribute join pg_type on pg_type.oid = atttypid
	where attrelid = $1::text::regclass and attnum > 0 and not attisdropped order by attnum`

type column struct {
	Name, Type          string
	Length              int // of a text, if it is positive
	NotNull, HasDefault bool
	// ForbiddenSequence is one that the default needs, and that the user may not advance.
	ForbiddenSequence string
}

// describeTable selects the fields of table. The bits 7 of tgtype mean BEFORE INSERT FOR EACH ROW.
const describeTable = `select
	relkind not in ('r', 'p') or relhasrules or exists (select from pg_trigger
		where tgtype & 7 = 7 and tgenabled <> 'D' and tgrelid in (with recursive tree(id) as (select c.oid
			union select inhrelid from pg_inherits join tree on inhparent = id) select id from tree)),
	relkind <> 'r' or relhastriggers or relhasrules or relchecks > 0 or row_security_active(c.oid),
	relkind = 'p' and not relhasrules and not exists (select from pg_inherits where inhparent = c.oid),
	row_security_active(c.oid) and not exists (select from pg_policy, unnest(polroles) as grantee
		where polrelid = c.oid and polpermissive and polcmd in ('a', '*') and
		case when grantee = 0 then true else pg_has_role(grantee, 'usage') end),
	relpersistence = 'u' or current_setting('fsync') = 'off'
	from pg_class c where oid = $1::text::regclass`

type table struct {
	// Rewrites says that a trigger, a rule or a view may change a row, and Inspects that the server may reject
	// a row whose values fit their columns.
	Rewrites, Inspects              bool
	NoPartition, NoPolicy, Volatile bool
}

// Probe logs in, and checks the table, its columns and their types, its keys and the permissions.
func (s *Sink) Probe(ctx context.Context) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	name, constant := s.keys.Table.Constant()
	if !constant {
		sink.Unverified(ctx, "the table, because its name is an expression")
		var readOnly string
		if err := s.conn.QueryRow(ctx, "show transaction_read_only").Scan(&readOnly); err != nil || readOnly == "off" {
			return s.classify(err)
		}
		return sink.Outage(errors.New("the database is read-only"))
	}
	in, err := s.newInsert(ctx, name)
	if err == nil {
		err = s.insertNothing(ctx, in)
	}
	if err == nil {
		err = s.probeTable(ctx, in)
	}
	return s.classify(err)
}

// insertNothing rolls back, because a statement trigger fires even without rows.
func (s *Sink) insertNothing(ctx context.Context, in *insert) error {
	tx, err := s.conn.Begin(ctx)
	if err != nil {
		return err
	}
	_, err = in.run(ctx, s.conn, nil)
	return cmp.Or(err, tx.Rollback(ctx))
}

func (s *Sink) probeTable(ctx context.Context, in *insert) error {
	rows, _ := s.conn.Query(ctx, describeTable, in.table) // the rows report the error
	t, err := pgx.CollectOneRow(rows, pgx.RowToStructByPos[table])
	switch {
	case err != nil:
		return s.unreadable(ctx, err)
	case t.NoPartition:
		return sink.Refuse(fmt.Errorf("%s has no partition", in.table))
	case t.NoPolicy && !t.Rewrites:
		return sink.Refuse(fmt.Errorf("%s has row-level security, and no policy lets this user insert", in.table))
	case t.Inspects:
		sink.Unverified(ctx, "the triggers, constraints, policies or partitions of %s, which only a row can test",
			in.table)
	}
	if t.Volatile {
		sink.Advise(ctx, "%s is unlogged or fsync is off, so a crash can lose acknowledged messages", in.table)
	}
	keys, err := readKeys(ctx, s.conn, keysOfTable, in.table)
	if err != nil {
		return s.unreadable(ctx, err)
	}
	if !slices.ContainsFunc(keys, s.identifies) {
		sink.Advise(ctx, "no unique key of %s identifies a message, so a duplicate may not be recognized", in.table)
	}
	return s.probeColumns(ctx, in, t)
}

// unreadable tolerates a catalog that is restricted, or that belongs to another database with this protocol.
func (s *Sink) unreadable(ctx context.Context, err error) error {
	if s.conn.IsClosed() {
		return err
	}
	sink.Unverified(ctx, "the definition of the table: %v", err)
	return nil
}

func (s *Sink) probeColumns(ctx context.Context, in *insert, t table) (problems error) {
	rows, _ := s.conn.Query(ctx, describeColumns, in.table) // the rows report the error
	columns, err := pgx.CollectRows(rows, pgx.RowToStructByPos[column])
	if err != nil {
		return s.unreadable(ctx, err)
	}
	var unknown []string
	for _, c := range columns {
		var unfit error
		index := slices.Index(s.columns, c.Name)
		switch v, known := s.keys.Row[c.Name].Example(); {
		case !known:
			unknown = append(unknown, fmt.Sprintf("%s (%s)", c.Name, c.Type))
		case v != nil:
			if unfit = s.holds(ctx, in, c, index, v); s.conn.IsClosed() {
				return unfit
			}
		case index < 0 && c.ForbiddenSequence != "":
			unfit = fmt.Errorf("its default needs USAGE on the sequence %s", c.ForbiddenSequence)
		case c.NotNull && !t.Rewrites && (index >= 0 || !c.HasDefault):
			unfit = errors.New("it is NOT NULL, and row gives it no value")
		}
		if unfit != nil && index >= 0 && s.keys.Row[c.Name].ExampleMayDiffer() {
			sink.Advise(ctx, "column %s (%s) cannot hold the value of a typical message: %v", c.Name, c.Type, unfit)
		} else if unfit != nil {
			problems = errors.Join(problems, sink.Refuse(fmt.Errorf("column %s (%s): %w", c.Name, c.Type, unfit)))
		}
	}
	if unknown != nil {
		sink.Unverified(ctx, "the values of %s, which come from the message", strings.Join(unknown, ", "))
	}
	return problems
}

// holds lets the server convert a value to the type of its column.
func (s *Sink) holds(ctx context.Context, in *insert, c column, index int, v any) error {
	text, err := literal(v, in.types[index])
	if err != nil {
		return err
	}
	text = cmp.Or(in.written[index], text)
	if c.Length > 0 && utf8.RuneCountInString(strings.TrimRight(text, " ")) > c.Length { // a cast would cut it
		return fmt.Errorf("%.40q is too long", text)
	}
	_, err = s.conn.Exec(ctx, "select $1::text::"+c.Type, text)
	// Only this cast needs USAGE on the schema of a domain, and a domain may accept only recent times.
	const checkViolation = "23514"
	_, constant := s.keys.Row[c.Name].Constant()
	if answer, ok := errors.AsType[*pgconn.PgError](err); ok &&
		(answer.Code == insufficientPrivilege || answer.Code == checkViolation && !constant) {
		sink.Unverified(ctx, "the domain %s of the column %s", c.Type, c.Name)
		return nil
	}
	return err
}
