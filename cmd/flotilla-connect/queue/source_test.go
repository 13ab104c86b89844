package queue

import (
	"errors"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/config"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/flow"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/message"
)

func TestLargeMessagesShrinkTheWindow(t *testing.T) {
	s := New(&config.Connector{Main: &config.Main{}}, 0, nil, zap.NewNop())
	w, payload := flow.NewWindow(&flow.Counters{}), make([]byte, 16<<20)
	for n := range 20 {
		s.put(w, &message.Message{Payload: payload, Receipt: uint16(n + 1)})
	}
	if s.size != 8 || !errors.Is(w.WaitSettled(t.Context()), flow.ErrRenew) {
		t.Errorf("the next window has %d messages, or this one goes on", s.size)
	}
}

func TestBacklogOfAFormerQueue(t *testing.T) {
	s := New(&config.Connector{Main: &config.Main{}}, 0, []string{"old/#"}, zap.NewNop())
	from := func(d time.Duration) string { return message.FixedID(time.Now().Add(d), "", 0) }
	for _, c := range []struct {
		topic, id string
		count     int
		backlog   bool
	}{
		{"old/a", from(-time.Hour), 1, true},
		{"old/a", from(time.Hour), 5000, false},
		{"new", from(-time.Hour), 1, false},
		{"old/a", "no time", flow.WindowSize - 1, false},
		{"old/a", "no time", flow.WindowSize, true},
	} {
		for range c.count {
			s.countFormer(&message.Message{Topic: c.topic, ID: c.id, Receipt: uint16(1)})
		}
		if s.hadBacklog("old/#") != c.backlog {
			t.Errorf("%+v is judged wrongly", c)
		}
	}
}
