package streamload

import (
	"context"
	"fmt"
	"path"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	answerTimeoutS = 3
	// taskKeys is the number of order keys. Two publishers share them.
	taskKeys = 5
)

// These steps of a script are not sent as they are. The worker acknowledges the delivery, does so with an error code,
// waits for a part of the timeout or beyond it, finishes the latest job of any other connection, or disconnects.
const puback, nack, busy, overdue, foreign, quit = "puback", "nack", "busy", "overdue", "foreign", "quit"

// scripts are the ways in which an unreliable worker treats every second good job.
var scripts = [][]string{
	{puback}, {nack}, {puback, quit}, {puback, overdue, "done"}, {puback, overdue, "reject late"},
	{puback, "retry"}, {"retry 2s", puback}, {puback, "release"}, {puback, "release", "done"},
	{puback, "done", "retry"}, {puback, "retry 100ms", "done"}, {puback, foreign, "done"}, {nack, busy, "done"}, {"done", "done", puback},
	{puback, busy, "working", busy, "working", busy, "working", busy, "working", busy, "done"},
}

// taskQueue has explicit answers and an order key. No stream or other queue takes its topics.
func (l *Load) taskQueue(dead bool) view.QueueRef {
	return view.QueueRef{Name: l.name("tasks"), Filter: l.name("task") + "/#", Dead: dead}
}

// declareTasks creates the queue with explicit answers, its publishers and its workers.
func (c *client) declareTasks(ctx context.Context) error {
	for qos := byte(1); qos <= 2; qos++ {
		c.publishers = append(c.publishers, &publisher{client: c.newClient(fmt.Sprint("dispatcher-", qos)), qos: qos, pace: c.opt.Pace, tasks: true})
	}
	for i, conn := range []mqttc.Options{{}, {Clean: true}, {Clean: true, Version: mqtt.V311}} {
		c.addWorker(fmt.Sprint("answerer-", i), c.taskQueue(false), worker{conn: conn, online: 12 * time.Second, answers: true})
	}
	q := view.NewQueue{Partitions: 1, QueueOptions: view.QueueOptions{
		ExplicitAck: true, OrderKey: "2", Prefetch: 2, AckTimeoutS: answerTimeoutS, DeliveryLimit: deliveryLimit,
	}}
	if c.rng.IntN(3) == 0 {
		q.Partitions, q.OrderKey = 2, "topic"
	}
	return c.declareQueue(ctx, c.taskQueue(false), q, 0)
}

// taskTopics returns the topics of a publisher's next burst, which have one key.
func (p *publisher) taskTopics() []string {
	key := fmt.Sprintf("%s/%d/", p.name("task"), p.rng.IntN(taskKeys))
	kind := []string{poison, "good", invalid, "other"}[p.bursts%4]
	return []string{key + kind, key + "good"}
}

// answerJobs runs the jobs of a connection side by side, until the worker leaves or the connection has ended. The
// caller must close the connection and then wait for running.
func (w *worker) answerJobs(ctx, publishing context.Context, conn *connection, held <-chan checker.Event, running *sync.WaitGroup) {
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	for tired := time.After(w.about(w.online)); ; {
		select {
		case e := <-held:
			w.record(e)
			script := w.scriptFor(&e, publishing.Err() == nil)
			other := w.latestTask.Swap(&e)
			running.Go(func() {
				if !w.play(ctx, conn, script, &e, other) {
					leave()
				}
			})
		case <-tired:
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

func (w *worker) scriptFor(job *checker.Event, unreliable bool) []string {
	switch kind := path.Base(job.Topic); {
	case kind == poison:
		return []string{puback, "retry 200ms"}
	case kind == invalid:
		return []string{puback, "reject invalid"}
	case unreliable && w.rng.IntN(2) == 0:
		return scripts[w.rng.IntN(len(scripts))]
	}
	return []string{puback, "done"}
}

// play follows a script for a job, and reports whether the worker stays. other is an earlier delivery, or nil.
func (w *worker) play(ctx context.Context, conn *connection, script []string, job, other *checker.Event) bool {
	conn.stay(ctx, w.opt.Pace/16)
	for _, step := range script {
		if ctx.Err() != nil {
			break
		}
		switch step {
		case puback:
			_ = conn.Ack(job.QoS, job.PacketID, mqtt.Success) // no rule depends on it
		case nack:
			_ = conn.Ack(job.QoS, job.PacketID, mqtt.UnspecifiedError) // MQTT 3.1.1 leaves the code out
		case busy:
			conn.stay(ctx, answerTimeoutS*time.Second/4)
		case overdue:
			conn.stay(ctx, answerTimeoutS*time.Second*3/2)
		case foreign:
			if other != nil && (other.Client != job.Client || other.Conn != job.Conn) {
				w.answer(ctx, conn, other, "done")
			}
		case quit:
			return false
		default:
			w.answer(ctx, conn, job, step)
		}
	}
	return true
}

// answer publishes an answer, and waits for its PUBACK.
func (w *worker) answer(ctx context.Context, conn *connection, job *checker.Event, text string) {
	e := checker.Event{Kind: checker.Answered, T: w.opt.Now(), Client: w.id, Conn: conn.number, Node: conn.node, Stream: &checker.StreamFields{
		Queue: w.queue.Name, AnswerTopic: job.Stream.AnswerTopic, Answer: text, NoCodes: w.conn.Version == mqtt.V311,
	}}
	if ack, err := conn.Publish(ctx, &mqtt.Publish{Topic: []byte(e.Stream.AnswerTopic), Payload: []byte(text), QoS: 1}); err == nil {
		e.End, e.Code = w.opt.Now(), byte(ack.Code)
	}
	w.record(e)
}
