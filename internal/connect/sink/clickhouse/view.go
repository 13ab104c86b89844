package clickhouse

import (
	"context"
	"fmt"
	"regexp"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// selectPattern skips the part of a view's definition that precedes its query.
var selectPattern = regexp.MustCompile(`(?s)\sAS\s+(\(?(?:SELECT|WITH)\s.*)`)

// loadViews returns the queries of those materialized views of a table that the user may see.
func (s *Sink) loadViews(ctx context.Context, name string) (queries []string) {
	views, _ := s.query(ctx, "SELECT create_table_query FROM system.tables WHERE engine = 'MaterializedView' AND "+
		"(database, name) IN (SELECT d, t FROM system.tables "+
		"ARRAY JOIN dependencies_database AS d, dependencies_table AS t "+
		"WHERE database = "+quote("'", s.keys.Database)+" AND name = "+quote("'", name)+")")
	for _, view := range views {
		if match := selectPattern.FindStringSubmatch(view["create_table_query"]); match != nil {
			queries = append(queries, match[1])
		}
	}
	return queries
}

// checkViews refuses an insert while a view reads a missing table, which the server would notice only after it has
// written the rows. Other errors prove nothing, because a view may have privileges that the user lacks.
func (s *Sink) checkViews(ctx context.Context, t *table) error {
	var checked []string
	for _, query := range t.views {
		switch _, err := s.query(ctx, "DESCRIBE TABLE ("+query+")"); {
		case err == nil:
			checked = append(checked, query)
		case lacksTable(err):
			return sink.Refuse(fmt.Errorf("a materialized view of %s reads a missing table: %w", t.name, err))
		default:
			sink.Unverified(ctx, "the tables that a materialized view reads: %v", err)
		}
	}
	t.views = checked // the others would add an error to the server's log for each batch
	return nil
}
