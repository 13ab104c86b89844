package dead

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// renewEvery keeps the session from expiring while the connector runs.
const renewEvery = time.Hour

// Box has the dead letters of one connector.
type Box struct {
	connector *config.Connector
	turn      chan struct{} // full while somebody uses the fields below
	publisher *link.Publisher
	exists    bool // the session, as far as this process knows
}

var _ flow.Keeper = (*Box)(nil)

// NewBox does not connect yet.
func NewBox(c *config.Connector) *Box {
	return &Box{
		connector: c, turn: make(chan struct{}, 1), publisher: link.NewPublisher(&c.Main.Cluster, c.Group()),
	}
}

// open connects to the session, and makes it if need be. It lasts as long as the cluster allows.
func (b *Box) open(ctx context.Context, opt mqttc.Options) (*mqttc.Client, error) {
	opt.ClientID, opt.SessionExpiry, opt.ManualAck = b.connector.Group()+".dead", math.MaxUint32, true
	c, err := link.Dial(ctx, &b.connector.Main.Cluster, opt)
	if err != nil {
		return nil, err
	}
	if err := b.subscribe(ctx, c); err != nil {
		link.Leave(c, mqtt.Success)
		return nil, err
	}
	b.exists = true
	return c, nil
}

func (b *Box) subscribe(ctx context.Context, c *mqttc.Client) error {
	_, err := link.Subscribe(ctx, c, mqtt.SubscribeFilter{Filter: b.connector.DeadTopic() + "/#", QoS: 1})
	return err
}

// renew returns how long the session lasts, or twice renewEvery if that is shorter.
func (b *Box) renew(ctx context.Context) (time.Duration, error) {
	c, err := b.open(ctx, mqttc.Options{ReceiveMaximum: 1})
	if err != nil {
		return 0, err
	}
	link.Leave(c, mqtt.Success)
	if granted := c.Connack(); granted.HasSessionExpiry {
		return min(2*renewEvery, time.Duration(granted.SessionExpiry)*time.Second), nil
	}
	return 2 * renewEvery, nil
}

// Tend renews the session until ctx ends. It warns of a missing right before a letter needs it.
func (b *Box) Tend(ctx context.Context, lg *zap.Logger) {
	for warned := false; ctx.Err() == nil; {
		b.turn <- struct{}{}
		lasts, err := b.renew(ctx)
		<-b.turn
		if err != nil {
			lasts = time.Minute
		}
		if sink.IsRefusal(err) && !warned {
			warned = true
			lg.Warn("cannot store dead letters, so the first bad message will block the connector",
				zap.String("event", "connector.no_dead_letters"), zap.NamedError("err", err))
		}
		select {
		case <-time.After(max(lasts/2, time.Second)):
		case <-ctx.Done():
		}
	}
}

// Keep publishes letters, and returns those that the cluster has not committed to a subscriber.
func (b *Box) Keep(ctx context.Context, letters []flow.Letter) ([]flow.Letter, error) {
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return letters, ctx.Err()
	}
	if !b.exists {
		if _, err := b.renew(ctx); err != nil {
			return letters, err
		}
	}
	rest, err := b.publish(ctx, letters, false)
	if sink.IsRejection(err) {
		// The prefix may have made a topic too long. And only a new connection learns of a raised limit.
		b.publisher.Close()
		return b.publish(ctx, rest, true)
	}
	return rest, err
}

func (b *Box) publish(ctx context.Context, letters []flow.Letter, short bool) (_ []flow.Letter, err error) {
	packets := make([]*mqtt.Publish, len(letters))
	for i, l := range letters {
		topic := b.connector.DeadTopic() + "/" + l.Topic
		if short || len(topic) > router.MaxStringBytes {
			topic = b.connector.DeadTopic() + "/-"
		}
		if packets[i], err = encode(topic, l); err != nil {
			return letters, sink.Refuse(err)
		}
	}
	var failed error
	kept := make([]bool, len(letters))
	err = b.publisher.Publish(ctx, packets, func(i int, code mqtt.ReasonCode) {
		err := link.Failure(packets[i], code)
		if code == mqtt.NoMatchingSubscribers {
			b.exists, err = false, errors.New("the session that stores them no longer exists")
		}
		kept[i], failed = err == nil, cmp.Or(failed, err)
	})
	var rest []flow.Letter
	for i, l := range letters {
		if !kept[i] {
			rest = append(rest, l)
		}
	}
	return rest, cmp.Or(err, failed)
}

// Close ends the publisher. No other method may run.
func (b *Box) Close() { b.publisher.Close() }
