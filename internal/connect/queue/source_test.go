package queue

import (
	"errors"
	"testing"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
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
