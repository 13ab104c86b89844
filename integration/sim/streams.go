package sim

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/internal/streamload"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// streamsName starts the names of the stream workload's clients and queues.
const streamsName = "streams"

// startStreams starts the workload of streams, declared queues and delayed messages, if the run has one.
func (w *World) startStreams() {
	if !w.opt.mix.streams {
		return
	}
	opt := streamload.Options{Name: streamsName, Seed: w.opt.Seed, Pace: 2 * time.Second, Patience: drainLimit, Now: w.hist.now}
	if w.opt.mix.restore { // the backup is taken early
		opt.Pace = 700 * time.Millisecond
	}
	if w.opt.mix.operated() {
		opt.AcrossTopics, opt.Prompt = true, true
		opt.Username, opt.Password = streamsTenant+":"+tenantUser, password
	}
	var err error
	if w.streams, err = streamload.Start(w.tb.Context(), w.streamCluster(), opt); err != nil {
		w.Failf("I27: the stream workload does not start: %v", err)
	}
}

// recordJumps tells the checker where a restore has made the positions of the streams jump.
func (w *World) recordJumps() {
	var parts []state.StreamView
	err := w.until(readyLimit, func() (err error) {
		nodes := w.runningNodes()
		if len(nodes) == 0 {
			return errDead
		}
		parts, err = nodes[0].Gateway.Streams().List(w.tb.Context(), "")
		return err
	})
	if err != nil {
		w.Failf("I27: the restored streams cannot be listed: %v", err)
	}
	for _, p := range parts {
		for offset, position := range p.Numbering.Jumps() {
			w.streams.Jumped(p.Name, int(p.Partition.Index), offset, position)
		}
	}
}

func (w *World) finishStreams() {
	if w.streams == nil {
		return
	}
	if err := w.streams.Finish(w.tb.Context(), w.rec); err != nil {
		w.Failf("streams: %v", err)
	}
}

func (w *World) streamCluster() streamload.Cluster {
	host := w.Hub.Node("host-" + w.newClient(streamsName).name)
	var c streamload.Cluster
	for _, m := range w.nodes {
		c.Nodes = append(c.Nodes, m.id)
	}
	c.Dial = func(ctx context.Context, node string) (net.Conn, error) { return host.Dial(ctx, node+":1883") }
	c.Admin = func(ctx context.Context, node string, call func(context.Context, streamload.Admin) error) error {
		m := w.nodes[slices.Index(c.Nodes, node)]
		n := w.running(m)
		if n == nil {
			return errDead
		}
		err := call(view.WithTenant(ctx, w.streamsTenantID), n)
		if w.running(m) != n { // a crashed process sends no answer
			return errDead
		}
		return err
	}
	return c
}
