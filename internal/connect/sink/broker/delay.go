package broker

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// maxDelayedBytes leaves room for the login in a CONNECT, of which the cluster takes 64 KiB.
	maxDelayedBytes = 56 << 10
	delayWorkers    = 32
)

// storeDelayed gives each message to the cluster as the will of a session of its own.
func (s *Sink) storeDelayed(ctx context.Context, batch []*sink.Record) error {
	for part := range slices.Chunk(batch, delayWorkers) {
		var workers sync.WaitGroup
		failed := make([]error, len(part))
		for i, r := range part {
			workers.Go(func() { failed[i] = r.Mark(s.bequeath(ctx, &r.Data.(*publication).packet)) })
		}
		workers.Wait()
		if err := cmp.Or(failed...); err != nil {
			return err
		}
	}
	return nil
}

// bequeath returns when the will is committed, which CONNACK says. A repeated message has the same client id,
// so its will replaces the one that still waits.
func (s *Sink) bequeath(ctx context.Context, p *mqtt.Publish) error {
	sum := sha256.Sum256(slices.Concat(p.Topic, p.Props, p.Payload))
	c, err := link.Dial(ctx, s.broker, mqttc.Options{
		ClientID: fmt.Sprintf("%s.delay.%x", s.connector.Group(), sum[:16]), SessionExpiry: s.delay,
		Will: &mqtt.Will{
			Topic: string(p.Topic), Payload: p.Payload, QoS: 1, Retain: p.Retain, Props: p.Props,
			Delay: s.delay, HasExpiry: p.HasExpiry, Expiry: p.Expiry,
		},
	})
	// If the login is good, the will is what the cluster refuses.
	if sink.IsRefusal(err) && link.Probe(ctx, s.broker, s.connector.Group()) == nil {
		return sink.Misdirected(s.keys.Topic, err)
	}
	if sink.IsRejection(err) {
		return err
	}
	if err != nil {
		return &sink.BusyError{Err: err} // not Unreachable: the CONNECT carries the message
	}
	if err := s.checkDelay(c.Connack()); err != nil {
		link.Leave(c, mqtt.Success)
		return err
	}
	link.Leave(c, mqtt.DisconnectWithWill)
	return nil
}

func (s *Sink) checkDelay(granted mqtt.Connack) error {
	if granted.HasSessionExpiry && granted.SessionExpiry < s.delay {
		return sink.Refuse(fmt.Errorf("the delay is above mqtt.max_session_expiry, %d s", granted.SessionExpiry))
	}
	return nil
}
