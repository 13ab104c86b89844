package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"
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

// User properties of SUBSCRIBE. SUBACK repeats those that the broker honours.
const (
	propIdentify = "flotilla-identify"
	propKeep     = "flotilla-keep"
	propStrategy = "flotilla-strategy"
	// A connector always asks for user names, so that messages in flight have them when its rule changes.
	propIdentifyUser = "flotilla-identify-user"
	propPartitions   = "flotilla-partitions"
)

// Values of the option Retain Handling.
const retainedIfNew, retainedNever = 1, 2

// renewEvery is how often shares are subscribed to again. A broker ends a subscription without a word when
// its right is taken away.
const renewEvery = time.Minute

// terms are what a broker does for a share beyond MQTT. username is set only if the rule uses it.
type terms struct{ identify, keep, strategy, username bool }

// agree makes the queues and learns the broker's terms. The session is a long one, because it alone holds the
// queues until the broker has promised to keep them.
func (s *Source) agree(ctx context.Context) error {
	c, err := link.Dial(ctx, s.broker, mqttc.Options{
		ClientID: s.clientID, SessionExpiry: longSession, ManualAck: true, ReceiveMaximum: 1,
	})
	if err != nil {
		return err
	}
	defer link.Leave(c, mqtt.Success)
	if err := s.negotiate(ctx, c); err != nil {
		return err
	}
	if !s.terms.identify {
		s.lg.Warn("the broker assigns no message ids, so a redelivered message may get a new id",
			zap.String("event", "connector.no_ids"))
	}
	s.agreed = true
	s.copies.learn(s.connector.Keep, s.terms.keep, c.Connack())
	return nil
}

// negotiate subscribes, and refuses a broker whose terms are not enough for the connector.
func (s *Source) negotiate(ctx context.Context, c *mqttc.Client) (err error) {
	if s.terms, err = s.join(ctx, c); err != nil {
		return err
	}
	switch keys := s.connector; {
	case !s.terms.identify && (keys.Uses("id") || keys.Uses("client")):
		return sink.Refuse(errors.New("the rule uses id or client, and the broker gives neither: " +
			"it must be Flotilla"))
	case !s.terms.username && keys.Uses("username"):
		return sink.Refuse(errors.New("the rule uses username, and the broker does not give it: " +
			"it must be Flotilla"))
	case !s.terms.strategy && keys.Sessions > 1 && keys.Strategy != "round_robin":
		return sink.Refuse(errors.New("the broker cannot pin each topic to one session: " +
			"set sessions to 1, or strategy to round_robin"))
	}
	return nil
}

// join subscribes to all filters, and returns the terms that hold for each of them.
func (s *Source) join(ctx context.Context, c *mqttc.Client) (terms, error) {
	all := terms{true, true, true, s.connector.Uses("username")}
	var partitions []mqtt.UserProperty
	if n := s.connector.Partitions; n > 0 {
		partitions = []mqtt.UserProperty{{Key: propPartitions, Value: fmt.Sprint(n)}}
	}
	for _, filter := range s.connector.From.Filters {
		granted, err := s.subscribe(ctx, c, filter, s.connector.Keep, partitions...)
		if err != nil {
			return terms{}, err
		}
		if n := s.connector.Partitions; n > 1 && !slices.Contains(granted, partitions[0]) {
			return terms{}, sink.Refuse(fmt.Errorf("partitions: the broker did not confirm %d partitions for %s: "+
				"it must be Flotilla, and all instances must request the same number", n, filter))
		}
		has := func(name string) bool {
			return slices.ContainsFunc(granted, func(p mqtt.UserProperty) bool { return p.Key == name })
		}
		all = terms{
			all.identify && has(propIdentify), all.keep && has(propKeep), all.strategy && has(propStrategy),
			all.username && has(propIdentifyUser),
		}
	}
	return all, nil
}

func (s *Source) subscribe(
	ctx context.Context, c *mqttc.Client, filter string, keep config.Duration, more ...mqtt.UserProperty,
) ([]mqtt.UserProperty, error) {
	f := mqtt.SubscribeFilter{Filter: s.subscription(filter), QoS: 1}
	if s.broker.Old() {
		return link.Subscribe(ctx, c, f)
	}
	if f.RetainHandling = retainedNever; s.connector.Retained {
		f.RetainHandling, f.RetainAsPublished = retainedIfNew, true
	}
	if !s.connector.From.Shared() {
		return link.Subscribe(ctx, c, f)
	}
	return link.Subscribe(ctx, c, f, append([]mqtt.UserProperty{
		{Key: propIdentify, Value: "true"},
		{Key: propKeep, Value: fmt.Sprint(keep.Seconds())},
		{Key: propStrategy, Value: s.connector.Strategy},
		{Key: propIdentifyUser, Value: "true"},
	}, more...)...)
}

func (s *Source) subscription(filter string) string {
	if s.connector.From.Shared() {
		return router.JoinShare(s.connector.Group(), filter)
	}
	return filter
}

// subscribeAll starts over if the broker's terms have changed, as after its upgrade.
func (f *feed) subscribeAll(ctx context.Context) error {
	now, err := f.join(ctx, f.client)
	if err != nil {
		return err
	}
	if now != f.terms {
		f.agreed = false
		return flow.ErrRenew
	}
	return f.writeNotes(ctx)
}

// tend renews the subscriptions, and ends a small window when its time is over.
func (f *feed) tend(ctx context.Context) error {
	for began := time.Now(); ; {
		select {
		case <-time.After(renewEvery):
		case <-f.renew:
		case <-ctx.Done():
			return ctx.Err()
		}
		if time.Since(began) > smallWindowLasts && f.restoreWindow() {
			return flow.ErrRenew
		}
		f.recordCopy(ctx)
		if f.connector.From.Shared() {
			if err := f.subscribeAll(ctx); err != nil {
				return err
			}
		}
	}
}

func (s *Source) restoreWindow() (wasSmall bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wasSmall, s.size = s.size != 0, 0
	return wasSmall
}
