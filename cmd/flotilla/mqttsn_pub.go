package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/snclient"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Nothing acknowledges QoS 0 and -1, so pub paces them, or `pub -l` would overrun the gateway's queue for a device.
const (
	snBurst = 8                     // messages between two pauses
	snPause = 20 * time.Millisecond // for QoS -1; with QoS 0, pub waits for a PINGRESP instead
)

// snPub is a pub over MQTT-SN.
type snPub struct {
	device *snclient.Client
	msg    snclient.Message
	// rejection is the first PUBACK that rejected a message with QoS 0.
	rejection atomic.Pointer[snclient.RejectedError]
}

func (a *app) pubSN(c *cli.Context, gateways *snGateways) error {
	msg, err := snMessage(c)
	if err != nil {
		return err
	}
	payloads, err := a.payloads(c)
	if err != nil {
		return err
	}
	timeout, err := timeFlag(c, "timeout")
	if err != nil {
		return err
	}
	if timeout < time.Millisecond {
		return usagef("--timeout %s is too short", c.String("timeout"))
	}
	p := &snPub{msg: msg}
	p.device = snclient.New(nil, snclient.Options{
		ClientID: snClientID(c), CleanSession: true, KeepAlive: time.Minute,
		Retry: timeout / snAttempts, Retries: snAttempts - 1, Trace: p.trace,
	})
	defer p.device.Close()
	connect := p.device.Connect
	if msg.QoS == mqttsn.QoSMinusOne {
		connect = func(context.Context) error { return nil }
	}
	if err := gateways.first(c.Context, p.device, connect); err != nil {
		return err
	}
	err = p.send(c.Context, payloads)
	if p.device.Err() == nil && c.Context.Err() == nil {
		_ = p.device.Disconnect(c.Context) // the outcome of each message is known already
	}
	return snError(err)
}

// snMessage reads the flags into a message without a payload.
func snMessage(c *cli.Context) (m snclient.Message, err error) {
	qos := c.Int("qos")
	if qos < -1 || qos > 2 {
		return m, usagef("--qos %d: use -1, 0, 1 or 2", qos)
	}
	m = snclient.Message{Topic: c.String("topic"), QoS: mqttsn.QoS(qos), Retain: c.Bool("retain")}
	switch {
	case c.IsSet("topic-id") == (m.Topic != ""):
		err = &codedError{code: exitUsage, err: errors.New("pub needs either -t TOPIC or --topic-id N"), usage: "flotilla pub"}
	case m.Topic == "":
		m.PredefinedID, err = predefinedID(c.String("topic-id"))
	default:
		if err = router.CheckTopic([]byte(m.Topic), 0, 0); err != nil {
			err = usagef("-t %q: %w", m.Topic, err)
		}
	}
	if err != nil || m.QoS != mqttsn.QoSMinusOne {
		return m, err
	}
	if _, short := mqttsn.ShortID(m.Topic); !short && m.PredefinedID == 0 {
		return m, usagef("--qos -1 cannot register a topic: use --topic-id N, or a topic name of two bytes")
	}
	if f := firstSet(c, "id", "timeout"); f != "" {
		return m, usagef("--%s has no effect with --qos -1, which neither connects nor gets an answer", f)
	}
	return m, nil
}

func (p *snPub) trace(sent bool, packet mqttsn.Packet) {
	if ack, ok := packet.(*mqttsn.Puback); ok && !sent && p.msg.QoS == 0 && ack.Code != mqttsn.Accepted {
		p.rejection.CompareAndSwap(nil, &snclient.RejectedError{Packet: mqttsn.TypePublish, Code: ack.Code})
	}
}

func (p *snPub) send(ctx context.Context, payloads func() ([]byte, error)) error {
	for n := 0; ; n++ {
		payload, err := payloads()
		if err != nil {
			return failf(exitFailed, "read the messages: %w", err)
		}
		if payload == nil || n > 0 && n%snBurst == 0 {
			if err := p.pause(ctx); err != nil || payload == nil {
				return err
			}
		}
		m := p.msg
		m.Payload = payload
		if err := p.device.Publish(ctx, m); err != nil {
			return fmt.Errorf("publish message %d: %w", n+1, err)
		}
	}
}

// pause lets the gateway catch up with messages that it does not acknowledge.
func (p *snPub) pause(ctx context.Context) error {
	switch p.msg.QoS {
	case mqttsn.QoSMinusOne:
		return snWait(ctx, snPause)
	case 0:
		err := p.device.Ping(ctx)
		if rejected := p.rejection.Load(); rejected != nil {
			return rejected
		}
		return err
	}
	return nil
}

// snWait waits for d, or until ctx ends.
func snWait(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
