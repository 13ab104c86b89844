package config

import (
	"fmt"
	"slices"
)

// Upsert keeps one row for each value of the key in conflict: that of the newest message.
type Upsert struct {
	// The columns that determine which of two messages with the same key is newer, most significant first. With
	// equal versions, the first message wins. A message with `nil` in its key or version becomes a dead letter. An
	// existing row whose version is NULL is always replaced.
	Version []string `yaml:"version"`
}

// CheckValue refuses nil in the key or the version of an upsert, because SQL cannot compare NULL. A nil Upsert
// accepts every value.
func (u *Upsert) CheckValue(conflict []string, column string, value any) error {
	if u != nil && value == nil && (slices.Contains(conflict, column) || slices.Contains(u.Version, column)) {
		return fmt.Errorf("column %s is nil, but an upsert needs its key and its version", column)
	}
	return nil
}

// checkRow checks the keys that the SQL targets share.
func checkRow(k *checker, key string, row Values, conflict []string, upsert *Upsert) {
	k.need(len(row) > 0, "%s.row is missing", key)
	for _, name := range conflict {
		k.need(row[name] != nil, "%s.conflict: %q is not a column in row", key, name)
	}
	if upsert == nil {
		return
	}
	k.need(len(conflict) > 0, "%s.upsert needs conflict, the columns of the key", key)
	k.need(len(upsert.Version) > 0, "%s.upsert.version is missing", key)
	for _, name := range upsert.Version {
		_, constant := row[name].Constant()
		k.need(row[name] != nil, "%s.upsert.version: %q is not a column in row", key, name)
		k.need(!constant, "%s.upsert.version: %q is a constant, so no message would be newer", key, name)
		k.need(!slices.Contains(conflict, name), "%s.upsert.version: %q is also listed in conflict", key, name)
	}
}
