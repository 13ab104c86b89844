package config

import (
	"cmp"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// ClickHouse makes a row of each message, through the HTTP interface.
type ClickHouse struct {
	Web `yaml:",inline"`
	// The database.
	Database string `yaml:"database"`
	// The table, which must already exist. The connector refuses the engines Memory and Buffer, and Null without
	// a materialized view.
	Table *rule.Value `yaml:"table"`
	// A value for each column. `nil` needs a Nullable column.
	Row Values `yaml:"row"`
	// Accepts a table that does not fsync each insert. A power failure can then lose acknowledged messages.
	AllowNoFsync bool `yaml:"allow_no_fsync"`
}

func (c *ClickHouse) values() []*rule.Value { return c.Row.and(c.Table) }

func (c *ClickHouse) check(k *checker) {
	c.Web.check(k, "to.clickhouse")
	c.Database = cmp.Or(c.Database, "default")
	k.need(c.Base.RawQuery == "", "to.clickhouse.url cannot have parameters: put settings into the user's profile")
	k.need(!strings.HasPrefix(c.Database, "="), "to.clickhouse.database cannot be an expression")
	name, constant := c.Table.Constant()
	k.need(c.Table != nil && (!constant || name != ""), "to.clickhouse.table is missing")
	checkRow(k, "to.clickhouse", c.Row, nil, nil)
}
