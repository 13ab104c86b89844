package streamload

import (
	"context"
	"errors"
	"path"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The last level of a job's topic can tell the workers of the work queue to crash, to reject the job, or to skip it
// until it expires.
const poison, invalid, perishable = "poison", "invalid", "perishable"

// How a worker fails on a job.
const crash, hang, skip = "crash", "hang", "skip"

const (
	// crashAfter is how long a worker holds the job that it crashes on, so that others can arrive beside it.
	crashAfter = 600 * time.Millisecond
	// maxHeld is the broker's default window. Beyond it, a worker would stop reading.
	maxHeld = 512
)

// worker is a member of a queue or a group. It works on one job at a time, in the order of their arrival.
type worker struct {
	*client
	queue view.QueueRef
	conn  mqttc.Options
	// online and offline are how long it stays, and how long it is away afterwards.
	online, offline time.Duration
	// hangs makes it acknowledge nothing. Otherwise it fails on a few good jobs, in one of the ways of mishaps.
	hangs   bool
	mishaps []string
	// answers makes it follow the scripts of a queue with explicit answers instead.
	answers bool
}

func (l *Load) addWorker(role string, queue view.QueueRef, w worker) {
	w.client, w.queue, w.conn.ManualAck = l.newClient(role), queue, true
	l.workers = append(l.workers, &w)
}

// run joins and leaves until publishing is cancelled, and then helps to drain the queue.
func (w *worker) run(ctx, publishing context.Context) {
	if w.hangs {
		ctx = publishing
	}
	for ctx.Err() == nil {
		if w.serve(ctx, publishing) {
			w.pause(publishing, w.offline)
		}
		w.pause(ctx, retryDelay)
	}
}

// serve is one connection, and reports whether the broker accepted it. One that seems to fail is recorded too,
// because the broker may have sent it jobs.
func (w *worker) serve(ctx, publishing context.Context) bool {
	note := func(kind checker.Kind, number int32, err error) {
		e := checker.Event{Kind: kind, Client: w.id, Conn: number, Stream: &checker.StreamFields{Queue: w.queue.Name}}
		if err != nil {
			e.Err = err.Error()
		}
		w.record(e)
	}
	held, nth := make(chan checker.Event, maxHeld), 0
	note(checker.WorkerJoined, w.conns+1, nil)
	conn, err := w.dial(ctx, w.conn, func(_ *mqttc.Client, e checker.Event) {
		nth++
		e.Kind, e.Stream.Queue, e.Stream.Nth = checker.Assigned, w.queue.Name, nth
		held <- e
	})
	if err != nil {
		note(checker.WorkerLeft, w.conns, err)
		return false
	}
	var running sync.WaitGroup
	defer running.Wait()
	switch err = conn.subscribe(ctx, "$share/"+w.queue.Name+"/"+w.queue.Filter, 1); {
	case err != nil:
	case w.answers:
		w.answerJobs(ctx, publishing, conn, held, &running)
	default:
		w.work(ctx, publishing, conn, held)
	}
	note(checker.WorkerLeft, w.conns, errors.Join(err, conn.Err()))
	if w.rng.IntN(2) == 0 {
		_ = conn.Disconnect(ctx, mqtt.Success) // the rules are the same without it
	}
	conn.drop()
	for len(held) > 0 {
		w.record(<-held)
	}
	return true
}

// work returns when the worker crashes or leaves, or the connection has ended.
func (w *worker) work(ctx, publishing context.Context, conn *connection, held <-chan checker.Event) {
	for leave := time.After(w.about(w.online)); ; {
		select {
		case e := <-held:
			w.decide(&e, publishing.Err() == nil)
			w.perform(ctx, conn, &e)
			if w.record(e); e.Err == crash {
				return
			}
		case <-leave:
			if publishing.Err() == nil {
				return
			}
		case <-conn.Done():
			return
		case <-ctx.Done():
			return
		}
	}
}

// decide sets the failure or the reason code of a job.
func (w *worker) decide(e *checker.Event, unreliable bool) {
	kind := ""
	if w.queue == w.workQueue(false) {
		kind = path.Base(e.Topic)
	}
	switch {
	case w.hangs:
		e.Err = hang
	case kind == poison:
		e.Err = crash
	case kind == perishable:
		e.Err = skip
	case kind == invalid && w.conn.Version != mqtt.V311:
		e.Code = byte(mqtt.UnspecifiedError)
	case unreliable && len(w.mishaps) > 0 && w.rng.IntN(25) == 0:
		e.Err = w.mishaps[w.rng.IntN(len(w.mishaps))]
	}
}

func (w *worker) perform(ctx context.Context, conn *connection, e *checker.Event) {
	switch e.Err {
	case crash:
		conn.stay(ctx, w.about(crashAfter))
	case "":
		conn.stay(ctx, w.about(w.opt.Pace/16))
		at := w.opt.Now() // before the broker can react
		if conn.Ack(e.QoS, e.PacketID, mqtt.ReasonCode(e.Code)) == nil {
			e.End = at
		} else {
			e.Code = 0
		}
	}
}

// listen receives the delayed messages with a persistent session, which subscribeAll has created.
func (c *client) listen(ctx context.Context) {
	opt := mqttc.Options{Session: mqttc.NewSession()}
	for more := true; more; more = c.pause(ctx, retryDelay) {
		conn := c.connect(ctx, opt, func(_ *mqttc.Client, e checker.Event) {
			e.Kind = checker.Released
			c.record(e)
		})
		if conn != nil {
			conn.stay(ctx, time.Hour)
			conn.drop()
		}
	}
}
