package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// answerer publishes the answers of sub --answer on one connection. The client's reader adds them, and the goroutine of
// the command sends them, because the reader cannot wait for a PUBACK.
type answerer struct {
	sub  *subRun
	wake chan struct{}

	mu      sync.Mutex
	waiting []jobAnswer // bounded by the queue's prefetch, because an unanswered job keeps its place
	working bool        // a job has arrived, and the client has not unsubscribed since
	leaving bool        // further jobs are released instead of printed
}

type jobAnswer struct{ topic, payload string }

// answerFlag checks --answer before a job is taken: with MQTT 3, a wrong payload would only close the connection.
func answerFlag(c *cli.Context, sn bool) (string, error) {
	answer := c.String("answer")
	switch {
	case !c.IsSet("answer"):
		return "", nil
	case sn:
		return "", usagef("--answer does not work with MQTT-SN")
	case c.Int("qos") == 0:
		return "", usagef("--answer needs -q 1 or -q 2, because a QoS 0 subscription gets no jobs")
	}
	if _, err := terms.ParseAnswer([]byte(answer)); err != nil {
		return "", usagef("--answer %q: %w", answer, err)
	}
	return answer, nil
}

// answerTopic returns the answer topic of a job, and the job with the publisher's payload. For any other message, the
// topic is empty. It accepts only answer topics, so that a publisher cannot make sub publish elsewhere.
func answerTopic(version mqtt.Version, p *mqtt.Publish) (string, *mqtt.Publish) {
	if p.QoS == 0 {
		return "", p
	}
	if version != mqtt.V5 {
		line, payload, found := bytes.Cut(p.Payload, []byte("\n"))
		if !found || !terms.IsAnswer(line) {
			return "", p
		}
		job := *p
		job.Payload = payload
		return string(line), &job
	}
	props, _ := mqtt.ParseMessageProps(p.Props) // the codec has checked them already
	for _, u := range props.UserProperties {
		if u.Key == terms.Answer && terms.IsAnswer([]byte(u.Value)) {
			return strings.Clone(u.Value), p
		}
	}
	return "", p
}

// onMessage prints a message. If that is a job, it adds the answer, which is "release" for a job that it did not print.
func (a *answerer) onMessage(c *mqttc.Client, p *mqtt.Publish) {
	topic, job := answerTopic(c.Version(), p)
	if topic == "" {
		a.sub.onMessage(c, p)
		return
	}
	_ = c.Ack(p.QoS, p.PacketID, mqtt.Success) // it only confirms receipt
	a.mu.Lock()
	leaving := a.leaving
	a.working = a.working || !leaving
	a.mu.Unlock()
	printed := false
	if !leaving {
		a.sub.print(job, func() {
			printed = true
			a.add(jobAnswer{topic, a.sub.answer}, a.sub.printed == a.sub.count)
		})
	}
	if !printed {
		a.add(jobAnswer{topic, "release"}, true)
	}
}

func (a *answerer) add(answer jobAnswer, last bool) {
	a.mu.Lock()
	a.waiting, a.leaving = append(a.waiting, answer), a.leaving || last
	a.mu.Unlock()
	select {
	case a.wake <- struct{}{}:
	default: // a wake is pending
	}
}

// run serves a connection, and closes it if that fails. An error that wraps mqttc.ErrLost lets the command reconnect.
func (a *answerer) run(ctx context.Context, c *mqttc.Client) error {
	_, err := c.Resend(ctx) // a persistent session must complete the answers of its last connection
	if err == nil {
		err = a.serve(ctx, c)
	}
	if err == nil {
		return nil
	}
	_ = c.Close() // err says more
	a.mu.Lock()
	defer a.mu.Unlock()
	select {
	case <-a.sub.reached:
		a.leaving = true
	default:
	}
	var refused *codedError
	if a.leaving && !errors.As(err, &refused) {
		return failf(exitFailed, "a printed job can run again: %w", err)
	}
	return err
}

// serve sends answers until the command has finished or the connection is lost.
func (a *answerer) serve(ctx context.Context, c *mqttc.Client) error {
	// An interrupt must not abandon the answer to a job that was printed.
	sending := context.WithoutCancel(ctx)
	for {
		select {
		case <-a.wake:
			if err := a.flush(sending, c); err != nil {
				return err
			}
		case <-a.sub.reached:
			return a.finish(sending, c)
		case <-ctx.Done():
			return a.finish(sending, c)
		case <-c.Done():
			return c.Err()
		}
	}
}

// finish sends the remaining answers, including those for the jobs that were on their way.
func (a *answerer) finish(ctx context.Context, c *mqttc.Client) error {
	a.mu.Lock()
	a.leaving = true
	a.mu.Unlock()
	if err := a.flush(ctx, c); err != nil {
		return err
	}
	pinging, cancel := context.WithTimeout(ctx, mqttDialTimeout)
	defer cancel()
	_ = c.Ping(pinging) // if the connection is lost, only a remaining answer makes that an error
	return a.flush(ctx, c)
}

// flush sends the waiting answers. It unsubscribes before the last ones: the queue would otherwise send another job for
// each, and the disconnect would cost those an attempt.
func (a *answerer) flush(ctx context.Context, c *mqttc.Client) error {
	for {
		a.mu.Lock()
		answers, leave := a.waiting, a.leaving && a.working
		a.waiting, a.working = nil, a.working && !leave
		a.mu.Unlock()
		if leave {
			if err := a.unsubscribe(ctx, c); err != nil {
				return err
			}
		} else if len(answers) == 0 {
			return nil
		}
		for _, answer := range answers {
			if err := a.send(ctx, c, answer); err != nil {
				return err
			}
		}
	}
}

func (a *answerer) unsubscribe(ctx context.Context, c *mqttc.Client) error {
	var shared []string
	for _, f := range a.sub.filters {
		if strings.HasPrefix(f.Filter, "$share/") || strings.HasPrefix(f.Filter, "$queue/") {
			shared = append(shared, f.Filter)
		}
	}
	if len(shared) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, mqttDialTimeout)
	defer cancel()
	if _, err := c.Unsubscribe(ctx, shared...); err != nil {
		return fmt.Errorf("%w: leave the queue: %w", mqttc.ErrLost, err)
	}
	return nil
}

func (a *answerer) send(ctx context.Context, c *mqttc.Client, answer jobAnswer) error {
	ctx, cancel := context.WithTimeout(ctx, mqttDialTimeout)
	defer cancel()
	ack, err := c.Publish(ctx, &mqtt.Publish{Topic: []byte(answer.topic), Payload: []byte(answer.payload), QoS: 1})
	switch {
	case err != nil:
		return fmt.Errorf("%w: answer a job: %w", mqttc.ErrLost, err)
	case ack.Code.Failed():
		return brokerRefused("the answer", ack.Code, ack.Reason)
	case ack.Code == mqtt.NoMatchingSubscribers:
		warn(a.sub.app.errOut, "an answer came too late, so its job can run again")
	}
	return nil
}
