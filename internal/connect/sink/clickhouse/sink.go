package clickhouse

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// schemaLasts is how long the settings and the columns of tables are cached.
const schemaLasts = 10 * time.Second

// Sink is one client of a ClickHouse server.
type Sink struct {
	keys    *config.ClickHouse
	columns []string
	client  *http.Client
	warn    func(string)

	settings url.Values // nil before the login
	tables   map[string]*table
	cleared  time.Time
	// named says that the last result of a query came with serverHeader.
	named bool
}

var (
	_ sink.Sink   = (*Sink)(nil)
	_ sink.Warner = (*Sink)(nil)
)

// New does not connect yet.
func New(keys *config.ClickHouse) *Sink {
	return &Sink{keys: keys, columns: keys.Row.Names(), client: newClient(&keys.Web), warn: func(string) {}}
}

// OnWarning sets the function that learns of a failure in a view.
func (s *Sink) OnWarning(warn func(string)) { s.warn = warn }

// Render evaluates the table and the columns.
func (s *Sink) Render(in *rule.Input) (_ any, err error) {
	r := &sink.Row{Columns: s.columns}
	if r.Table, err = s.keys.Table.Name(in, ""); err != nil {
		return nil, err
	}
	if r.Table == "" || r.Table != message.Line(r.Table) {
		return nil, fmt.Errorf("%.80q cannot be the name of a table", r.Table)
	}
	return r, r.Fill(in, s.keys.Row)
}

// Store sends one insert for each table.
func (s *Sink) Store(ctx context.Context, batch []*sink.Record) error {
	if time.Since(s.cleared) > schemaLasts {
		s.clearCache()
	}
	if err := s.connect(ctx); err != nil {
		if sink.IsRejection(err) { // no message has been sent yet
			err = sink.Refuse(err)
		}
		return sink.Unreachable(err)
	}
	for name, records := range sink.ByTable(batch) {
		if err := s.storeTable(ctx, name, records); err != nil {
			if delete(s.tables, name); !sink.IsRejection(err) {
				s.Close() // the next attempt tells an unreachable server from a failing insert
			}
			return err
		}
	}
	return nil
}

func (s *Sink) storeTable(ctx context.Context, name string, records []*sink.Record) (err error) {
	t, cached := s.tables[name]
	if !cached {
		if t, err = s.loadTable(ctx, name); err != nil {
			return err
		}
		s.tables[name] = t
	}
	var lines []byte
	for _, r := range records {
		lines, err = t.appendRow(lines, r.Data.(*sink.Row).Values)
		if err != nil && cached { // the column may have changed
			delete(s.tables, name)
			return s.storeTable(ctx, name, records)
		} else if err != nil {
			r.Rejected = sink.Reject(err)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	if err := s.checkViews(ctx, t); err != nil {
		return err
	}
	open := slices.DeleteFunc(slices.Clone(records), (*sink.Record).Settled)
	if slices.ContainsFunc(open, func(r *sink.Record) bool { return r.Data.(*sink.Row).Alone }) {
		return s.insertEach(ctx, t, open)
	}
	err = s.insert(ctx, t, lines)
	if len(open) > 1 && failedInView(err) {
		s.warn(fmt.Sprintf("the table %s may get %d rows twice, because their insert failed: %v", name, len(open), err))
		for _, r := range open {
			r.Data.(*sink.Row).Alone = true
		}
		return s.insertEach(ctx, t, open)
	}
	for _, r := range open {
		r.Stored = err == nil
	}
	return err
}

// insertEach retries rows that have failed in a view. The table may keep the rows of every attempt, so halving or
// repeating the batch would multiply all of them.
func (s *Sink) insertEach(ctx context.Context, t *table, records []*sink.Record) error {
	for _, r := range records {
		line, _ := t.appendRow(nil, r.Data.(*sink.Row).Values) // storeTable has checked the values
		if err := r.Mark(s.insert(ctx, t, line)); err != nil {
			return err
		}
	}
	return nil
}

// Probe checks the login, the table, its engine and its columns. An insert without rows checks the privileges
// and the settings.
func (s *Sink) Probe(ctx context.Context) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	name, constant := s.keys.Table.Constant()
	if !constant {
		sink.Unverified(ctx, "the table, because its name is an expression")
		return nil
	}
	t, err := s.loadTable(ctx, name)
	if err != nil {
		return err
	}
	problems := errors.Join(s.insert(ctx, t, nil), s.checkViews(ctx, t))
	for _, c := range t.columns {
		if c.unchecked {
			sink.Unverified(ctx, "the column %s, because only the server can convert a value to %s", c.name, c.kind)
		}
		if v, known := s.keys.Row[c.name].Example(); known {
			if _, err := c.appendField(nil, v); err != nil {
				problems = errors.Join(problems, sink.Refuse(err))
			}
		}
	}
	return problems
}

func (s *Sink) clearCache() { s.settings, s.tables, s.cleared = nil, map[string]*table{}, time.Now() }

// Close ends the connections.
func (s *Sink) Close() {
	s.clearCache()
	s.client.CloseIdleConnections()
}
