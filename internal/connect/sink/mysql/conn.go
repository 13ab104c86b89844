package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	driver "github.com/go-sql-driver/mysql"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// sessionSettings replace the server's defaults, which may allow it to change a value that does not fit.
const sessionSettings = `set session time_zone = '+00:00', sql_notes = 1, autocommit = 1, sql_mode =
	'STRICT_ALL_TABLES,NO_ZERO_DATE,NO_ZERO_IN_DATE,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_VALUE_ON_ZERO'`

// conn is one session. Unlike a pool, it never reconnects in the middle of a transaction.
type conn struct {
	pool    *sql.DB
	session *sql.Conn
	// maxPacket is max_allowed_packet, the limit of one statement.
	maxPacket int
}

func dial(ctx context.Context, keys *config.MySQL) (*conn, error) {
	settings := driver.NewConfig()
	settings.Net, settings.Addr, settings.DBName = "tcp", keys.Addr, keys.Database
	settings.User, settings.Passwd, settings.TLS = keys.Username, string(keys.Password), keys.TLSConfig.Clone()
	settings.InterpolateParams = true // one round trip for each statement
	settings.MaxAllowedPacket = 0     // the server's
	settings.ClientFoundRows = true
	settings.Logger = &driver.NopLogger{}
	connector, err := driver.NewConnector(settings)
	if err != nil {
		return nil, sink.Refuse(err)
	}
	c := &conn{pool: sql.OpenDB(connector)}
	if c.session, err = c.pool.Conn(ctx); err == nil {
		err = c.setUp(ctx)
	}
	if err == nil && keys.Upsert != nil {
		err = c.avoidGapLocks(ctx)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *conn) setUp(ctx context.Context) error {
	for _, statement := range []string{"set names utf8mb4", sessionSettings} {
		if err := c.exec(ctx, statement); err != nil {
			return err
		}
	}
	return c.session.QueryRowContext(ctx, "select @@max_allowed_packet").Scan(&c.maxPacket)
}

// avoidGapLocks selects READ COMMITTED, unless a statement-based binary log forbids it. In REPEATABLE READ,
// looking for a missing key locks the gap around it, so sessions that insert different keys deadlock.
func (c *conn) avoidGapLocks(ctx context.Context) error {
	rows, err := c.query(ctx, "show variables where variable_name in ('log_bin', 'binlog_format')")
	if err != nil {
		return err
	}
	has := func(value string) bool {
		return slices.ContainsFunc(rows, func(r []string) bool { return r[1] == value })
	}
	if has("ON") && has("STATEMENT") {
		return nil
	}
	return c.exec(ctx, "set session transaction isolation level read committed")
}

func (c *conn) exec(ctx context.Context, statement string) error {
	_, err := c.session.ExecContext(ctx, statement)
	return err
}

// query returns all rows as text, with NULL as the empty text.
func (c *conn) query(ctx context.Context, statement string, args ...any) (all [][]string, err error) {
	rows, err := c.session.QueryContext(ctx, statement, args...)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	names, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	for rows.Next() {
		cells, texts := make([]any, len(names)), make([]string, len(names))
		for i := range cells {
			cells[i] = new(sql.NullString)
		}
		if err := rows.Scan(cells...); err != nil {
			return nil, err
		}
		for i, cell := range cells {
			texts[i] = cell.(*sql.NullString).String
		}
		all = append(all, texts)
	}
	return all, rows.Err()
}

// alteringWarnings say that a value was out of range, truncated, or converted with a loss.
var alteringWarnings = []string{"1264", "1265", "1292", "1366"}

// change runs an INSERT or an UPDATE, and returns the number of rows that it has matched. It returns a
// rejection if the server has altered a value: the caller must roll back.
func (c *conn) change(ctx context.Context, statement string, args []any) (int64, error) {
	result, err := c.session.ExecContext(ctx, statement, args...)
	if err != nil {
		return 0, err
	}
	matched, err := result.RowsAffected()
	if err != nil || matched == 0 {
		return 0, err
	}
	warnings, err := c.query(ctx, "show warnings")
	for _, w := range warnings { // level, code, message
		if slices.Contains(alteringWarnings, w[1]) {
			return 0, sink.Reject(fmt.Errorf("the server would alter a value: %s", w[2]))
		}
	}
	return matched, err
}

func (c *conn) close() {
	if c.session != nil {
		_ = c.session.Close() // it fails only if the connection has ended
	}
	_ = c.pool.Close()
}
