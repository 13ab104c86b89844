package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// schemaLasts is how long the columns and keys of a table are cached.
const schemaLasts = 10 * time.Second

// Sink is one connection to MySQL or MariaDB.
type Sink struct {
	keys    *config.MySQL
	columns []string
	conn    *conn
	tables  map[string]*table
	warn    func(string)
	// warnedUnreadable says that checkReadable has warned.
	warnedUnreadable bool
}

var (
	_ sink.Sink   = (*Sink)(nil)
	_ sink.Warner = (*Sink)(nil)
)

// New checks the names of the table and the columns. It does not connect yet.
func New(keys *config.MySQL) (*Sink, error) {
	s := &Sink{keys: keys, columns: keys.Row.Names(), warn: func(string) {}}
	if i := slices.IndexFunc(s.columns, badName); i >= 0 {
		return nil, fmt.Errorf("to.mysql.row: %q cannot be the name of a column", s.columns[i])
	}
	if name, constant := keys.Table.Constant(); constant {
		if _, _, err := s.splitTable(name); err != nil {
			return nil, fmt.Errorf("to.mysql.table: %w", err)
		}
	}
	return s, nil
}

// badName also refuses the question mark, which the driver could take for a placeholder.
func badName(name string) bool {
	bad := func(r rune) bool { return r == 0 || r == '?' || r >= utf8.RuneError }
	return name == "" || utf8.RuneCountInString(name) > 64 || strings.ContainsFunc(name, bad)
}

func quote(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

func (s *Sink) splitTable(name string) (database, table string, err error) {
	database, table, qualified := strings.Cut(name, ".")
	if !qualified {
		database, table = s.keys.Database, name
	}
	if badName(database) || badName(table) || strings.Contains(table, ".") {
		return "", "", fmt.Errorf("%q is neither TABLE nor DATABASE.TABLE", name)
	}
	return database, table, nil
}

// OnWarning sets the function that learns of rows that cannot be compared.
func (s *Sink) OnWarning(warn func(string)) { s.warn = warn }

// Render evaluates the table and the columns.
func (s *Sink) Render(in *rule.Input) (_ any, err error) {
	r := &sink.Row{Columns: s.columns}
	if r.Table, err = s.keys.Table.Name(in, ""); err != nil {
		return nil, err
	}
	if _, _, err = s.splitTable(r.Table); err != nil {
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
		if err := s.classify(s.storeTable(ctx, name, records)); err != nil {
			delete(s.tables, name)
			if !sink.IsRejection(err) || s.conn.exec(ctx, "rollback") != nil {
				s.Close() // the next connection may find another primary
			}
			return err
		}
	}
	return nil
}

// storeTable marks the records only after the commit. After an error a transaction may be open.
func (s *Sink) storeTable(ctx context.Context, name string, records []*sink.Record) (err error) {
	t := s.tables[name]
	cached := t != nil && time.Since(t.loaded) < schemaLasts
	if !cached {
		if t, err = s.loadTable(ctx, name); err != nil {
			return err
		}
		s.tables[name] = t
	}
	writes := make([]*write, len(records))
	for i, r := range records {
		writes[i] = t.convert(r.Data.(*sink.Row))
		if writes[i].rejected != nil && cached { // a column may have become wider
			delete(s.tables, name)
			return s.storeTable(ctx, name, records)
		}
	}
	if err := t.commit(ctx, writes); err != nil {
		return err
	}
	for i, w := range writes {
		records[i].Stored, records[i].Repeated, records[i].Rejected = w.rejected == nil, w.repeated, w.rejected
	}
	return nil
}

func (s *Sink) connect(ctx context.Context) (err error) {
	if s.conn != nil {
		return nil
	}
	if s.conn, err = dial(ctx, s.keys); err != nil {
		return classifyLogin(err)
	}
	s.tables = map[string]*table{}
	return nil
}

// checkDurability refuses a server that replies before a commit is on disk. A session cannot override its settings.
func (s *Sink) checkDurability(ctx context.Context) error {
	if s.keys.AllowNoFsync {
		return nil
	}
	rows, err := s.conn.query(ctx, "show global variables where variable_name in "+
		"('innodb_flush_log_at_trx_commit', 'log_bin', 'sync_binlog')")
	if err != nil {
		return err
	}
	settings := map[string]string{}
	for _, r := range rows {
		settings[r[0]] = r[1]
	}
	return requireFsync(settings)
}

func requireFsync(settings map[string]string) error {
	var weak []string
	if flush := settings["innodb_flush_log_at_trx_commit"]; flush == "0" || flush == "2" {
		weak = append(weak, "innodb_flush_log_at_trx_commit")
	}
	if settings["log_bin"] == "ON" && settings["sync_binlog"] != "1" {
		weak = append(weak, "sync_binlog")
	}
	if weak == nil {
		return nil
	}
	return sink.Refuse(fmt.Errorf("commits are not durable, so a crash of the database can lose acknowledged messages: "+
		"set %s to 1, or accept that with allow_no_fsync", strings.Join(weak, " and ")))
}

// Close ends the connection, and with it an open transaction.
func (s *Sink) Close() {
	if s.conn != nil {
		s.conn.close()
		s.conn = nil
	}
}
