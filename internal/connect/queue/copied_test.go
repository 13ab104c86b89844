package queue

import (
	"testing"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
)

func TestLostSessionDeletesTheRecordAndCopiesAgain(t *testing.T) {
	cluster, site := connecttest.StartBroker(t, connecttest.Script{}), connecttest.StartBroker(t, connecttest.Script{})
	s := New(connecttest.Load(t, cluster.URL,
		"{from: {mqtt: {url: %q, topics: [a], share: true}}, retained: true, to: cluster}", site.URL), 0, nil, zap.NewNop())
	s.mustCopy = false // the first copy is finished
	var copying bool
	for range 3 { // the second connection finds that the session is lost
		f, err := s.Open(t.Context(), flow.NewWindow(&flow.Counters{}))
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
		_, copying = f.(*retainedFeed)
	}
	if records := cluster.Published(); !copying || len(records) != 2 || len(records[1].Payload) > 0 {
		t.Errorf("copying: %t, after %d records", copying, len(records))
	}
	s.mustCopy = false
	f, err := s.Open(t.Context(), flow.NewWindow(&flow.Counters{}))
	if err != nil {
		t.Fatal(err)
	}
	if f.Close(); s.mustCopy {
		t.Error("the end of a copy starts another one")
	}
}

func TestAnotherTenantGetsItsOwnCopy(t *testing.T) {
	id := func(user string) string {
		const file = "{from: a, retained: true, to: {mqtt: {url: site.invalid, username: %s}}}"
		return New(connecttest.Load(t, "", file, user), 0, nil, zap.NewNop()).copyID("a")
	}
	if id("north") == id("south") {
		t.Error("both users share one record")
	}
}
