package router

import (
	"errors"
	"strings"
)

// errUnstoredSys refuses a stream of the broker's statistics, which no shard publishes.
var errUnstoredSys = errors.New("of the $SYS topics, a stream can store only those below $SYS/clients/ and $SYS/receipts/")

// UnstoredSysFilter returns an error if the filter of a stream is below $SYS, but names none of the events of the shards.
func UnstoredSysFilter(filter string) error {
	first, rest, _ := strings.Cut(filter, "/")
	if first != "$SYS" || strings.HasPrefix(rest, "clients/") || strings.HasPrefix(rest, "receipts/") {
		return nil
	}
	return errUnstoredSys
}
