// Package clickhouse inserts rows through ClickHouse's HTTP interface.
//
// The server wraps integers and clamps dates without an error, so column.go checks each value against the type
// of its column. settings.go overrides the settings with which an insert could succeed without storing its rows.
// The server does not undo an insert that fails in a materialized view, so the sink retries its rows one at a time.
//
// It must not know sources or retries. It has no goroutines and no locks.
package clickhouse
