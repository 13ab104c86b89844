package each

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.yaml.in/yaml/v3"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// table rejects a whole batch that has the item bad, and is down for one that has the item in down.
type table struct {
	sink.None
	down    string
	rows    []string
	letters []flow.Letter
}

func (*table) Render(in *rule.Input) (any, error) { return (*rule.Value)(nil).Body(in) }

func (t *table) Store(_ context.Context, batch []*sink.Record) error {
	var rows []string
	for _, r := range batch {
		rows = append(rows, r.Data.(string))
	}
	switch {
	case len(rows) > 2:
		return errors.New("the batch is too large")
	case slices.Contains(rows, "bad"):
		return sink.Reject(errors.New("no"))
	case slices.Contains(rows, t.down):
		return errors.New("down")
	}
	t.rows = append(t.rows, rows...)
	return nil
}

func (t *table) Keep(_ context.Context, letters []flow.Letter) ([]flow.Letter, error) {
	t.letters = append(t.letters, letters...)
	return nil, nil
}

func connector(t *testing.T) *config.Connector {
	c := &config.Connector{}
	if err := yaml.Unmarshal([]byte("{each: =payload, timeout: 1h, batch: {messages: 2}}"), c); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestAMessageIsStoredWhenAllItemsAre(t *testing.T) {
	to := &table{down: "c"}
	s := Wrap(connector(t), to)
	data, err := s.Render(rule.NewInput(&message.Message{Payload: []byte(`["a","b","c"]`)}, rule.FormatJSON))
	if err != nil {
		t.Fatal(err)
	}
	r := &sink.Record{Data: data}
	if err := s.Store(t.Context(), []*sink.Record{r}); err == nil || r.Settled() {
		t.Fatalf("%v, %+v", err, r)
	}
	to.down = ""
	for _, want := range []string{"abc", "abcabc"} { // the second time restores the order
		r.Stored = false
		if err := s.Store(t.Context(), []*sink.Record{r}); err != nil || !r.Stored ||
			strings.Join(to.rows, "") != want {
			t.Fatalf("%v, %+v, %v", err, r, to.rows)
		}
	}
}

func TestARejectedItemMakesOneDeadLetter(t *testing.T) {
	c, to := connector(t), &table{}
	counters := &flow.Counters{Latency: discard{}}
	s := &flow.Session{Connector: c, Sink: Wrap(c, to), Dead: to, Counters: counters, Log: zap.NewNop()}
	var batch []*message.Message
	for _, payload := range []string{`["a"]`, `["b","bad","c"]`, `[]`, `["d","e"]`} {
		batch = append(batch, &message.Message{Payload: []byte(payload)})
	}
	if err := s.Deliver(t.Context(), batch); err != nil {
		t.Fatal(err)
	}
	if strings.Join(to.rows, "") != "abcde" || len(to.letters) != 1 || to.letters[0].Reason != "item 1: no" ||
		counters.Stored.Load() != 2 || counters.Filtered.Load() != 1 {
		t.Errorf("rows %v, letters %v", to.rows, to.letters)
	}
}

type discard struct{}

func (discard) Observe(float64) {}
