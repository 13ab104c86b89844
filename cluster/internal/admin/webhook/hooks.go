package webhook

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/event"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/outbound"
)

// lastCall is how long a node that stops tries to post what still waits.
const lastCall = 2 * time.Second

// Hooks are the webhooks of a node.
type Hooks struct {
	log        *event.Log
	collectors []*collector
	posters    []*poster
	control    atomic.Pointer[uint64] // where the events of the control group begin; nil until CaughtUp

	finish, abort context.CancelFunc
	wg            sync.WaitGroup
}

// New prepares the webhooks of a node's configuration. Its errors wrap local.ErrConfig.
func New(node *local.Node, log *event.Log, clusterID func() string) (*Hooks, error) {
	h := &Hooks{log: log}
	for i, w := range node.Cfg.Webhooks {
		filter, err := check(&w)
		if err != nil {
			return nil, fmt.Errorf("%w: webhooks[%d].%w", local.ErrConfig, i, err)
		}
		met := newMetrics(node.Cfg.Registerer, strconv.Itoa(i))
		q := newQueue(met)
		h.collectors = append(h.collectors, &collector{
			log: log, node: node.NodeID, queue: q, control: &h.control,
			query: event.Query{Filter: filter, Pos: &event.Position{}},
		})
		h.posters = append(h.posters, &poster{
			to: w, client: outbound.NewClient(w.Roots), node: node.NodeID, clusterID: clusterID,
			queue: q, met: met, lg: node.Log.With(zap.Int("webhook", i)),
		})
	}
	return h, nil
}

// Start begins to post, with the first event of this process.
func (h *Hooks) Start() {
	var collecting, posting context.Context
	posting, h.abort = context.WithCancel(context.Background())
	collecting, h.finish = context.WithCancel(posting)
	for i := range h.posters {
		h.wg.Go(func() { h.collectors[i].run(collecting) })
		h.wg.Go(func() { h.posters[i].run(posting) })
	}
}

// CaughtUp says that the events of the control group are news from now on. Until then the node replays a
// history that may be months old.
func (h *Hooks) CaughtUp() { h.control.CompareAndSwap(nil, new(h.log.Control.End())) }

// Close posts what still waits, for up to lastCall. That time is its own: a drain that has used up its time
// leaves the most events.
func (h *Hooks) Close() {
	defer time.AfterFunc(lastCall, h.abort).Stop()
	h.finish()
	h.wg.Wait()
}

// Abort gives up what still waits.
func (h *Hooks) Abort() {
	h.abort()
	h.wg.Wait()
}
