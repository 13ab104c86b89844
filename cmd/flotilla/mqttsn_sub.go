package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/snclient"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// snSub is a sub over MQTT-SN.
type snSub struct {
	sub      *subRun
	gateways *snGateways
	opt      snclient.Options
	qos      mqttsn.QoS
	ids      []uint16      // predefined topics
	sleep    time.Duration // 0: stay active
	device   *snclient.Client
}

func newSNSub(c *cli.Context, sub *subRun, gateways *snGateways) (s *snSub, err error) {
	s = &snSub{sub: sub, gateways: gateways, qos: mqttsn.QoS(c.Int("qos"))}
	for _, text := range c.StringSlice("topic-id") {
		id, err := predefinedID(text)
		if err != nil {
			return nil, err
		}
		s.ids = append(s.ids, id)
	}
	if !sub.opt.Clean && c.String("session-expiry") != "never" {
		return nil, usagef("--session-expiry %s: MQTT-SN cannot ask for an expiry time; use never, and the "+
			"broker's limit applies", c.String("session-expiry"))
	}
	if s.sleep, err = timeFlag(c, "sleep"); err != nil {
		return nil, err
	}
	if c.IsSet("sleep") && (s.sleep < time.Second || s.sleep > snclient.MaxDuration) {
		return nil, usagef("--sleep %s: use a time from 1s to 65535s", c.String("sleep"))
	}
	if s.sleep > 0 && s.qos == 0 {
		warn(sub.app.errOut, "nothing is queued for a QoS 0 subscription while its client sleeps; use -q 1")
	}
	s.opt = snclient.Options{
		ClientID: snClientID(c), CleanSession: sub.opt.Clean, KeepAlive: time.Minute,
		Retry: mqttDialTimeout / snAttempts, Retries: snAttempts - 1, ReadBuffer: mqttsn.MaxPacket, Accept: s.accept,
	}
	return s, nil
}

// accept prints a message. What is not printed is not acknowledged, and stays in a persistent session.
func (s *snSub) accept(m snclient.Message) (printed bool) {
	if m.PredefinedID != 0 {
		m.Topic = fmt.Sprintf("#%d", m.PredefinedID) // no topic name contains #
	}
	p := &mqtt.Publish{Topic: []byte(m.Topic), Payload: m.Payload, QoS: byte(max(m.QoS, 0)), Retain: m.Retain, Dup: m.Dup}
	s.sub.print(p, func() { printed = true })
	return printed
}

// run returns nil when the count is reached.
func (s *snSub) run(ctx context.Context) error {
	s.device = snclient.New(nil, s.opt)
	defer s.device.Close()
	listening, stop := context.WithCancel(ctx)
	defer stop()
	done := make(chan error, 1)
	go func() { done <- s.listen(listening) }()
	var err error
	select {
	case err = <-done:
	case <-s.sub.reached:
		stop()
		<-done
	}
	s.leave()
	return err
}

// listen connects again after each loss. It returns when ctx ends, or with an error that will not pass.
func (s *snSub) listen(ctx context.Context) error {
	for first := true; ; first = false {
		err := s.gateways.first(ctx, s.device, s.device.Connect)
		if err != nil && first {
			return err
		}
		if err == nil {
			err = s.receive(ctx)
		}
		var rejected *snclient.RejectedError
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.As(err, &rejected) && rejected.Code != mqttsn.Congestion, errors.Is(err, snclient.ErrInvalid):
			return snError(err)
		}
		fmt.Fprintf(escaped(s.sub.app.errOut), "flotilla: %s: reconnecting\n", err)
		if err := snWait(ctx, reconnectPause); err != nil {
			return err
		}
	}
}

// receive subscribes after every CONNECT, because a CONNACK does not say whether the session still exists.
func (s *snSub) receive(ctx context.Context) error {
	for _, f := range s.sub.filters {
		if _, err := s.device.Subscribe(ctx, f.Filter, s.qos); err != nil {
			return fmt.Errorf("subscribe to %s: %w", f.Filter, err)
		}
	}
	for _, id := range s.ids {
		if _, err := s.device.SubscribePredefined(ctx, id, s.qos); err != nil {
			return fmt.Errorf("subscribe to topic ID %d: %w", id, err)
		}
	}
	if s.sleep == 0 {
		select {
		case <-s.device.Lost():
			return s.device.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	err := s.device.Sleep(ctx, s.sleep)
	for err == nil {
		if err = snWait(ctx, s.sleep); err != nil {
			break
		}
		if err = s.device.Wake(ctx); errors.Is(err, snclient.ErrTimeout) || errors.Is(err, snclient.ErrNotConnected) {
			err = s.gateways.first(ctx, s.device, s.device.Wake) // at another node, or after a new DTLS handshake
		}
	}
	return err
}

// leave completes the handshakes of what was printed, and disconnects.
func (s *snSub) leave() {
	ctx, cancel := context.WithTimeout(context.Background(), settleTime)
	defer cancel()
	for s.device.Receiving() {
		if snWait(ctx, 2*time.Millisecond) != nil {
			break
		}
	}
	ctx, cancel = context.WithTimeout(context.Background(), settleTime)
	defer cancel()
	_ = s.device.Disconnect(ctx) // without it, the gateway ends the connection after the keep alive
}
