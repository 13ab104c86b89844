package postgres

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

func TestErrorsThatNoRowCausesAreOutages(t *testing.T) {
	s := newSink(t, "db.invalid", "=topic")
	for code, want := range map[string]bool{"53100": true, "55P03": true, "57014": false, "53200": false} {
		if got := sink.IsOutage(s.classify(&pgconn.PgError{Code: code})); got != want {
			t.Errorf("%s: outage is %t", code, got)
		}
	}
}
