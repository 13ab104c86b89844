// Package clickhouse inserts rows through ClickHouse's HTTP interface.
//
// The server wraps integers and clamps dates without an error, so column.go checks each value against the type
// of its column. settings.go overrides the settings with which an insert could succeed without storing its rows.
// view.go finds the rows that fail in a materialized view before the table receives them.
//
// It must not know sources or retries. It has no goroutines and no locks.
package clickhouse
