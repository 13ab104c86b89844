package session

import (
	"slices"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// dropLog is what the log is told of dropped messages: the counters say how many, and one client stands for the
// others. A dropped message costs an atomic load, never a line.
type dropLog struct {
	counts *prometheus.Registry                  // messages_dropped_total alone, to be read
	told   map[string]float64                    // by reason; of the caller of LogDrops
	whose  [dropReasons]atomic.Pointer[Identity] // who was first since the last line
}

func newDropLog(c prometheus.Collector) *dropLog {
	l := &dropLog{counts: prometheus.NewRegistry(), told: make(map[string]float64)}
	l.counts.MustRegister(c)
	return l
}

func (l *dropLog) note(r dropReason, id *Identity) {
	if l.whose[r].Load() == nil {
		l.whose[r].Store(id)
	}
}

// client takes out who stands for a reason, "" if it was no connection of this node.
func (l *dropLog) client(reason string) string {
	if r := slices.Index(dropNames[:], reason); r > 0 {
		if id := l.whose[r].Swap(nil); id != nil {
			return id.ClientID
		}
	}
	return ""
}

// LogDrops writes a line for each reason for which messages were dropped since the last call. One goroutine calls it,
// now and then.
func (s *Server) LogDrops() {
	families, err := s.drops.counts.Gather()
	if err != nil {
		return // a counter cannot fail
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			reason, total := m.GetLabel()[0].GetValue(), m.GetCounter().GetValue()
			k := total - s.drops.told[reason]
			if k == 0 {
				continue
			}
			s.drops.told[reason] = total
			fields := []zap.Field{zap.String("reason", reason), zap.Uint64("messages", uint64(k))}
			if id := s.drops.client(reason); id != "" {
				fields = append(fields, zap.String("client", id))
			}
			s.ev.log(zapcore.InfoLevel, evDropped, "messages were dropped", fields...)
		}
	}
}
