package gossip

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// reportLife is the age at which a report expires. It is shorter than the time that confirms a symptom, so the
// links to a dead node never count as broken.
const reportLife = 1500 * time.Millisecond

// received is the newest report of a node.
type received struct {
	report  *fitness.Report
	encoded []byte
	made    time.Time
}

func (r received) expired() bool { return time.Since(r.made) >= reportLife }

// Register registers the RPC handler.
func (a *Agent) Register(q *wire.Questions) {
	q.Handle(wire.AskFitness, func(_ context.Context, d *wire.Dec) ([]byte, error) {
		if err := a.merge(d); err != nil {
			return nil, err
		}
		return a.encode(), nil
	})
}

// encode returns all recent reports with their ages, so that a report also gets around a broken link.
func (a *Agent) encode() (b []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, r := range a.reports {
		if !r.expired() {
			b = wire.Bytes(wire.Uint(b, uint64(time.Since(r.made))), r.encoded)
		}
	}
	return b
}

func (a *Agent) merge(d *wire.Dec) error {
	members := a.groups.View().Nodes
	for len(d.B) > 0 {
		age, encoded := time.Duration(min(d.Uint(), uint64(reportLife))), d.Bytes()
		r, err := fitness.DecodeReport(encoded)
		if err != nil {
			return err
		}
		if r.Node != a.NodeID && members[r.Node] != nil {
			a.store(received{report: r, encoded: bytes.Clone(encoded), made: time.Now().Add(-age)})
		}
	}
	return nil
}

// store keeps the newer of two reports. An expired one is remembered for a while, so that a delayed copy does not
// revive it.
func (a *Agent) store(r received) {
	a.mu.Lock()
	defer a.mu.Unlock()
	old := a.reports[r.report.Node].report
	if old == nil || cmp.Or(cmp.Compare(r.report.Start, old.Start), cmp.Compare(r.report.Seq, old.Seq)) > 0 {
		a.reports[r.report.Node] = r
	}
}

// recent returns the reports that have not expired.
func (a *Agent) recent() map[string]*fitness.Report {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := make(map[string]*fitness.Report, len(a.reports))
	for id, r := range a.reports {
		if !r.expired() {
			out[id] = r.report
		} else if time.Since(r.made) > 4*reportLife {
			delete(a.reports, id)
		}
	}
	return out
}
