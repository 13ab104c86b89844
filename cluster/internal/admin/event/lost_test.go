package event

import (
	"strconv"
	"testing"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestEveryConnectionOfALostNodeIsReported(t *testing.T) {
	ev := NewLog("n1", 1, nil, NewMetrics(nil))
	var fx state.Effects
	for i := range 3 * clientsSize {
		fx.Lost = append(fx.Lost, state.Lost{Key: command.SessionKey{ClientID: strconv.Itoa(i)}, Node: "n2", Epoch: 4})
	}
	ev.Applied(1, &fx)
	ev.SessionEvent("client.connected", []zap.Field{zap.String("client", "7"), zap.Uint64("epoch", 5)})
	got, pos, _ := ev.Clients.After(0, 10, &Filter{})
	if len(got) != 2 || got[0].Reason != "node_lost" || got[0].Node != "n2" || got[0].Epoch != 4 || got[1].Epoch != 5 {
		t.Fatalf("a client that is back: %+v", got)
	}
	ended := map[string]bool{"7": true}
	for more := true; more; {
		more = ev.ReportLost()
		var gap *Gap
		if got, pos, gap = ev.Clients.After(pos, clientsSize, &Filter{}); gap != nil {
			t.Fatalf("gap: %+v", gap)
		}
		for i := range got {
			if ended[got[i].Client] {
				t.Fatalf("%s is reported twice", got[i].Client)
			}
			ended[got[i].Client] = true
		}
	}
	if len(ended) != len(fx.Lost) {
		t.Errorf("%d of %d are reported", len(ended), len(fx.Lost))
	}
}
