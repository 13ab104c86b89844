package streamload

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/mqttc"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
)

// poison is the last level of the topic of the jobs that crash every worker.
const poison = "poison"

// work finishes jobs, and restarts after each poisoned one.
func (c *client) work(ctx context.Context, opt mqttc.Options) {
	for more := true; more; more = c.pause(ctx, retryDelay) {
		c.takeJobs(ctx, opt, func(mc *mqttc.Client, e *checker.Event) {
			if e.Topic == c.topic(jobs, poison) {
				e.Err = "crash"
				mc.Abort()
			} else {
				c.acknowledge(mc, e)
			}
		})
	}
}

// hang now and then takes a job, and keeps it until the broker closes the connection.
func (c *client) hang(ctx, publishing context.Context) {
	for more := true; more; more = c.pause(publishing, 4*time.Second) {
		c.takeJobs(ctx, mqttc.Options{Clean: true, ReceiveMaximum: 1}, func(_ *mqttc.Client, e *checker.Event) { e.Err = "hang" })
	}
}

// takeJobs is one connection of a worker.
func (c *client) takeJobs(ctx context.Context, opt mqttc.Options, do func(*mqttc.Client, *checker.Event)) {
	opt.ManualAck = true
	conn := c.connect(ctx, opt, func(mc *mqttc.Client, e checker.Event) {
		e.Kind, e.Stream.Queue = checker.Assigned, c.name(work)
		if mc.Err() == nil { // a worker that has crashed starts no other job
			do(mc, &e)
		}
		c.record(e)
	})
	if conn == nil {
		return
	}
	defer conn.drop()
	if conn.subscribe(ctx, "$share/"+c.name(work)+"/"+c.topic(jobs, "#"), 1) == nil {
		conn.stay(ctx, time.Hour)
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
