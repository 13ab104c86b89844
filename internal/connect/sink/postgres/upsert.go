package postgres

import (
	"fmt"
	"slices"
	"strings"
)

// upsertSQL returns a statement that replaces a row only by one with a greater version. The arguments after
// the table have an element for each column.
//
// One statement may change a row only once, so it takes the newest record of each key, and the first of equal
// ones. Sorting by key also makes all sessions lock rows in the same order.
func (s *Sink) upsertSQL(table string, names, casts, arrays []string) string {
	list := func(columns []string, format string, from []string) string {
		items := make([]string, len(columns))
		for i, column := range columns {
			items[i] = fmt.Sprintf(format, from[slices.Index(s.columns, column)])
		}
		return strings.Join(items, ", ")
	}
	key, version := s.keys.Conflict, s.keys.Upsert.Version
	others := slices.DeleteFunc(slices.Clone(s.columns), func(c string) bool { return slices.Contains(key, c) })
	// "is not false" also replaces a row that somebody has inserted without a version.
	return fmt.Sprintf(`insert into %[1]s as stored (%[2]s) select distinct on (%[3]s) %[4]s
		from unnest(%[5]s) with ordinality as batch(%[2]s, "batch position")
		order by %[3]s, %[6]s, "batch position"
		on conflict (%[7]s) do update set %[8]s where ((%[9]s) < (%[10]s)) is not false`,
		table, strings.Join(names, ", "), list(key, "%s", casts), strings.Join(casts, ", "),
		strings.Join(arrays, ", "), list(version, "%s desc", casts), list(key, "%s", names),
		list(others, "%[1]s = excluded.%[1]s", names),
		list(version, "stored.%s", names), list(version, "excluded.%s", names))
}
