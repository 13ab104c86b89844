package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// Sink is one connection to PostgreSQL.
type Sink struct {
	keys    *config.Postgres
	server  *pgx.ConnConfig
	columns []string
	conn    *pgx.Conn
	inserts map[string]*insert // by table
	warn    func(string)
	warned  bool
}

var (
	_ sink.Sink   = (*Sink)(nil)
	_ sink.Warner = (*Sink)(nil)
)

// New checks the URL.
func New(keys *config.Postgres) (*Sink, error) {
	server, err := pgx.ParseConfig(keys.URL)
	if err != nil {
		// The library quotes the URL, and cannot hide the password in one that it does not understand.
		var file *fs.PathError
		if errors.As(err, &file) {
			return nil, fmt.Errorf("to.postgres: %w", file)
		}
		return nil, errors.New("to.postgres: the URL is not postgres://USER:PASSWORD@HOST/DATABASE?sslmode=MODE")
	}
	params := server.RuntimeParams
	params["application_name"] = cmp.Or(params["application_name"], "flotilla-connect")
	params["client_encoding"] = "UTF8"
	server.DefaultQueryExecMode = pgx.QueryExecModeExec // a pooler cannot keep named statements
	return &Sink{keys: keys, server: server, columns: keys.Row.Names(), warn: func(string) {}}, nil
}

// OnWarning implements sink.Warner.
func (s *Sink) OnWarning(warn func(string)) { s.warn = warn }

// Render evaluates the table and the columns.
func (s *Sink) Render(in *rule.Input) (_ any, err error) {
	r := &sink.Row{Columns: s.columns}
	if r.Table, err = s.keys.Table.Name(in, ""); err != nil {
		return nil, err
	}
	if _, err = quoteTable(r.Table); err != nil {
		return nil, err
	}
	if err = r.Fill(in, s.keys.Row); err != nil {
		return nil, err
	}
	for i, name := range s.columns {
		if err = s.keys.Upsert.CheckValue(s.keys.Conflict, name, r.Values[i]); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// Store commits the rows of each table.
func (s *Sink) Store(ctx context.Context, batch []*sink.Record) error {
	if err := s.connect(ctx); err != nil {
		return sink.Unreachable(err)
	}
	for name, records := range sink.ByTable(batch) {
		_, known := s.inserts[name]
		err := s.classify(s.storeTable(ctx, name, records))
		if known && (sink.IsRejection(err) || sink.IsRefusal(err)) {
			delete(s.inserts, name) // the table may have other types by now
			err = s.classify(s.storeTable(ctx, name, records))
		}
		if err != nil {
			if !sink.IsRejection(err) {
				s.Close() // the next connection may find another primary
			}
			return err
		}
	}
	return nil
}

func (s *Sink) storeTable(ctx context.Context, table string, records []*sink.Record) error {
	statement := s.inserts[table]
	if statement == nil || time.Since(statement.made) > typesLast {
		var err error
		if statement, err = s.newInsert(ctx, table); err != nil {
			return err
		}
		s.inserts[table] = statement
	}
	err := s.insertRows(ctx, statement, slices.DeleteFunc(slices.Clone(records), (*sink.Record).Settled))
	answer, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || answer.Code != insufficientPrivilege && !slices.Contains(unclearCodes, answer.Code) {
		return err
	}
	if _, err := statement.run(ctx, s.conn, nil); err != nil {
		return err
	}
	// The statement works without the rows.
	if _, constant := s.keys.Table.Constant(); constant && answer.Code == insufficientPrivilege {
		// A policy refuses some rows, but a forbidden sequence all of them: the flow finds out which it is.
		return errors.New(answer.Error())
	}
	return sink.Reject(err)
}

const insufficientPrivilege = "42501"

// unclearCodes may blame the statement or a value: syntax, a bad or long name, and an internal error.
// The types tsvector and ltree, and those of PostGIS, answer bad text with them.
var unclearCodes = []string{"42601", "42602", "42622", "XX000"}

func (s *Sink) connect(ctx context.Context) (err error) {
	if s.conn != nil {
		return nil
	}
	s.inserts = map[string]*insert{}
	s.conn, err = pgx.ConnectConfig(ctx, s.server)
	if err = s.classify(err); err != nil {
		s.Close()
	}
	if sink.IsRejection(err) { // no message was involved
		return sink.Refuse(err)
	}
	return err
}

// outageCodes may hit only some tables, but no row causes them: read-only, disk full, lock timeout, I/O error.
var outageCodes = []string{"25006", "53100", "55P03", "58030"}

// classify goes by the class of SQLSTATE.
func (s *Sink) classify(err error) error {
	var answer *pgconn.PgError
	if !errors.As(err, &answer) || len(answer.Code) != 5 {
		return err
	}
	if slices.Contains(outageCodes, answer.Code) {
		return sink.Outage(err)
	}
	switch answer.Code[:2] {
	case "21": // an upsert has two keys that the column rounds to one value: smaller batches pass
		return sink.Reject(err)
	case "22", "23", "44", "54", "P0": // data, constraint, check option, limit, raised by a trigger
		return sink.Reject(err)
	case "3F", "42": // schema, table, column, right
		return sink.Misdirected(s.keys.Table, err)
	case "0A", "28", "3D": // not supported, login, database
		return sink.Refuse(err)
	case "08", "25", "40", "53", "55", "57", "58": // connection, read-only, deadlock, resources, lock, I/O
		return &sink.BusyError{Err: err}
	default:
		return err
	}
}

// Close ends the connection.
func (s *Sink) Close() {
	if s.conn != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = s.conn.Close(ctx) // nothing is under way
		s.conn = nil
	}
}
