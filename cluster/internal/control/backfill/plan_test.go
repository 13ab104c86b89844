package backfill

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestAdmitBoundsTheRecordsOfAllTenants(t *testing.T) {
	var others []*Record
	for i := maxRecords; i > 0; i-- {
		r := &Record{Tenant: fmt.Sprint(i), Backfill: view.Backfill{ID: fmt.Sprint(i), State: done}}
		if others = append(others, r); i < maxRunning {
			r.State = running
		}
	}
	changes, err := admit(&Record{}, others)
	if want := (command.Setting{Key: fmt.Sprint(recordPrefix, maxRunning)}); len(changes) != 2 || changes[1] != want {
		t.Errorf("got %v, %v; want the oldest finished record deleted", changes, err)
	}
	others[0].State = running
	if _, err := admit(&Record{}, others); err == nil {
		t.Error("one backfill too many was admitted")
	}
}
