package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// table is what the server has said about a table, for the columns of the connector.
type table struct {
	conn    *conn
	name    string // quoted
	columns []*column
	// ownKeys are the unique keys that identify a message, each with those of its columns that the row sets.
	ownKeys [][]*column
	// compared are the columns in which a duplicate equals the stored row: all, unless conflict is set.
	compared []*column
	// unreadable says that the user may not read the compared columns.
	unreadable bool
	// version is nil without upsert.
	version []*column
	loaded  time.Time
}

func (s *Sink) loadTable(ctx context.Context, name string) (*table, error) {
	database, plain, err := s.splitTable(name)
	if err != nil {
		return nil, err
	}
	if err := s.checkDurability(ctx); err != nil {
		return nil, err
	}
	t := &table{conn: s.conn, name: quote(database) + "." + quote(plain), loaded: time.Now()}
	described, err := s.conn.query(ctx, "show columns from "+t.name) // name, type, nullable, ...
	if err != nil {
		return nil, err
	}
	for i, name := range s.columns {
		at := slices.IndexFunc(described, func(d []string) bool { return strings.EqualFold(d[0], name) })
		if at < 0 {
			return nil, s.unfit("%s has no column %s", t.name, name)
		}
		c := newColumn(i, name, described[at][1], s.keys.Row[name])
		c.notNull = described[at][2] == "NO"
		c.serial = slices.Contains(described[at][3:], "auto_increment")
		t.columns = append(t.columns, c)
	}
	engines, err := s.conn.query(ctx, `select engine from information_schema.tables
		join information_schema.engines using (engine)
		where table_schema = ? and table_name = ? and transactions <> 'YES'`, database, plain)
	if err != nil {
		return nil, err
	}
	if len(engines) > 0 {
		return nil, s.unfit("%s uses the engine %s, which has no transactions: use InnoDB", t.name, engines[0][0])
	}
	if err := s.loadKeys(ctx, t); err != nil {
		return nil, err
	}
	if err := t.checkPermissions(ctx); err != nil {
		return nil, err
	}
	return t, s.checkReadable(ctx, t)
}

// checkReadable warns if the user may not read the columns that identify a duplicate.
func (s *Sink) checkReadable(ctx context.Context, t *table) error {
	if len(t.compared) == 0 || len(t.ownKeys) == 0 {
		return nil
	}
	if err := t.conn.exec(ctx, fmt.Sprintf("select %s from %s where false", list(t.compared, "%s"), t.name)); !isDenied(err) {
		return err
	}
	if t.unreadable = true; !s.warnedUnreadable {
		s.warnedUnreadable = true
		s.warn(sink.CannotCompare("SELECT on all written columns of " + t.name))
	}
	return nil
}

func (s *Sink) unfit(format string, args ...any) error {
	return sink.Misdirected(s.keys.Table, fmt.Errorf(format, args...))
}

// named returns the columns of the row that have one of the names, in the order of the names.
func (t *table) named(names []string) (found []*column) {
	for _, name := range names {
		has := func(c *column) bool { return strings.EqualFold(c.name, name) }
		if i := slices.IndexFunc(t.columns, has); i >= 0 {
			found = append(found, t.columns[i])
		}
	}
	return found
}

func (s *Sink) loadKeys(ctx context.Context, t *table) error {
	parts, err := s.conn.query(ctx, "show index from "+t.name) // table, non-unique, key, position, column, ...
	if err != nil {
		return err
	}
	unique := map[string][]string{}
	for _, part := range parts {
		if part[1] == "0" {
			unique[part[2]] = append(unique[part[2]], part[4])
		}
	}
	for _, names := range unique {
		if key := t.named(names); s.identifies(key, len(names)) {
			t.ownKeys = append(t.ownKeys, key)
		}
	}
	if len(s.keys.Conflict) > 0 && len(t.ownKeys) == 0 {
		return s.unfit("conflict: %s has no unique key of %s", t.name, strings.Join(s.keys.Conflict, ", "))
	}
	if len(s.keys.Conflict) == 0 {
		t.compared = t.columns
	}
	if s.keys.Upsert != nil {
		t.version = t.named(s.keys.Upsert.Version)
	}
	return nil
}

// identifies reports whether a key is the one in conflict or, without conflict, is made from the message ID. The
// key has size columns in all.
func (s *Sink) identifies(key []*column, size int) bool {
	if len(s.keys.Conflict) == 0 {
		return slices.ContainsFunc(key, func(c *column) bool { return s.keys.Row[c.name].Uses("id") })
	}
	other := func(c *column) bool { return !slices.Contains(s.keys.Conflict, c.name) }
	return len(key) == size && size == len(s.keys.Conflict) && !slices.ContainsFunc(key, other)
}

// checkPermissions runs each kind of statement without rows, so that no repeated message is the first to need
// a permission.
func (t *table) checkPermissions(ctx context.Context) error {
	statements := []string{fmt.Sprintf("insert into %s (%s) select null%s from dual where false",
		t.name, list(t.columns, "%s"), strings.Repeat(", null", len(t.columns)-1))}
	for _, key := range t.ownKeys {
		statements = append(statements, fmt.Sprintf("select %s from %s where false", list(key, "%s"), t.name))
	}
	if t.version != nil {
		statements = append(statements,
			fmt.Sprintf("update %s set %s where false", t.name, list(t.updated(), "%[1]s = %[1]s")))
	}
	for _, statement := range statements {
		if err := t.conn.exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// updated returns the columns that an upsert replaces.
func (t *table) updated() []*column {
	return slices.DeleteFunc(slices.Clone(t.columns), func(c *column) bool {
		return slices.Contains(t.ownKeys[0], c)
	})
}

// list formats the quoted name of each column.
func list(columns []*column, format string) string {
	items := make([]string, len(columns))
	for i, c := range columns {
		items[i] = fmt.Sprintf(format, quote(c.name))
	}
	return strings.Join(items, ", ")
}
