package clickhouse

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"strings"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/sink"
)

// trialTable is temporary. Its name differs from the real table's, which would otherwise receive the rows if a
// load balancer sent the request to a server without the session.
const trialTable = "flotilla_trial"

// selectPattern skips the part of a view's definition that precedes its query.
var selectPattern = regexp.MustCompile(`(?s)\sAS\s+(\(?(?:SELECT|WITH)\s.*)`)

// loadViews returns the queries of a table's materialized views, changed to read trialTable.
func (s *Sink) loadViews(ctx context.Context, name string) (queries []string) {
	// The server hides the views that the user may not see, and the trial then lacks them.
	views, _ := s.query(ctx, "SELECT create_table_query FROM system.tables WHERE engine = 'MaterializedView' AND "+
		"(database, name) IN (SELECT d, t FROM system.tables "+
		"ARRAY JOIN dependencies_database AS d, dependencies_table AS t "+
		"WHERE database = "+quote("'", s.keys.Database)+" AND name = "+quote("'", name)+")")
	spelled := func(name string) string {
		return "(?:" + regexp.QuoteMeta(name) + "|" + regexp.QuoteMeta(quote("`", name)) + ")"
	}
	source, err := regexp.Compile(`\bFROM (?:` + spelled(s.keys.Database) + `\.)?` + spelled(name) + `([\s)]|$)`)
	if err != nil { // a name is not UTF-8
		return nil
	}
	for _, view := range views {
		match := selectPattern.FindStringSubmatch(view["create_table_query"])
		if match == nil {
			continue
		}
		// A second mention reads the whole table, and the text does not tell which one that is.
		if query := match[1]; len(source.FindAllString(query, 2)) == 1 {
			queries = append(queries, source.ReplaceAllString(query, "FROM "+trialTable+"$1"))
		}
	}
	return queries
}

// trialDefinition copies the columns with their defaults, which the views can read too.
func trialDefinition(described []map[string]string) string {
	columns := make([]string, len(described))
	for i, c := range described {
		columns[i] = quote("`", c["name"]) + " " + c["type"]
		if c["default_expression"] != "" {
			columns[i] += " " + c["default_type"] + " " + c["default_expression"]
		}
	}
	return "CREATE TEMPORARY TABLE " + trialTable + " (" + strings.Join(columns, ", ") + ")"
}

// tryViews runs the queries of the views on a temporary copy of the rows. The server does not undo an insert whose
// view fails, so each step of the search for the bad row would leave its rows in the table. Only the failure of a
// view's query can be a rejection.
func (s *Sink) tryViews(ctx context.Context, t *table, rows []byte) error {
	if len(t.views) == 0 {
		return nil
	}
	session := rand.Text() // a session that is used once cannot hold the rows of an earlier batch
	run := func(params url.Values, body []byte) error {
		maps.Copy(params, s.settings)
		params.Set("session_id", session)
		return s.post(ctx, params, body, isEmpty)
	}
	err := run(url.Values{}, []byte(t.createTrial))
	if err == nil {
		// If this fails, the table expires with the session.
		defer func() { _ = run(url.Values{}, []byte("DROP TABLE "+trialTable)) }()
		err = run(url.Values{"query": {"INSERT INTO " + trialTable + t.format}}, rows)
	}
	if err != nil {
		return sink.Refuse(fmt.Errorf("fill a temporary table: %w", err))
	}
	for _, query := range t.views {
		failed := run(url.Values{}, []byte(query+" FORMAT Null"))
		if sink.IsRejection(failed) {
			return fmt.Errorf("a materialized view fails: %w", failed)
		}
		err = cmp.Or(err, failed)
	}
	return err
}
