package gateway

import (
	"context"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/limit"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

var _ group.QueueWatcher = (*Gateway)(nil)

// errDelayedUnrouted fails a delayed publish that no partition has taken.
var errDelayedUnrouted = fmt.Errorf("%w: the queue of delayed messages is not ready", local.ErrNoLeader)

// PrepareDelayed implements session.Publisher. The routes on this node are not enough, because another node may
// route a will or a QoS 2 message. So each process waits once until all gateways have them.
func (gw *Gateway) PrepareDelayed(ctx context.Context, tenant string) error {
	if _, ready := gw.delayedReady.Load(tenant); ready &&
		gw.routes.Table.Partitions(tenant, router.DelayedFilter, router.StreamKey(router.DelayedStream)) > 0 {
		return nil
	}
	gw.delayedReady.Delete(tenant)
	if _, err := gw.delayedOpens.Join(tenant).Wait(ctx); err != nil {
		return fmt.Errorf("%w: create the queue of delayed messages: %w", session.ErrUnavailable, err)
	}
	return nil
}

// openDelayed is the request of Gateway.delayedOpens.
func (gw *Gateway) openDelayed(tenant string, _ []struct{}) (struct{}, error) {
	ctx, cancel := context.WithTimeout(gw.Ctx, gw.groups.OutcomeLimit())
	defer cancel()
	config := command.StreamConfig{Filter: router.DelayedFilter, Partitions: router.DelayedPartitions}
	_, err := gw.CreateStream(ctx, tenant, router.DelayedStream, config)
	if err == nil {
		err = gw.awaitRouting(ctx) // the shards do not wait for a gateway without a routing lease
	}
	if err == nil {
		gw.delayedReady.Store(tenant, nil)
	}
	return struct{}{}, err
}

// checkLimits is limit.Guard.Judge, but checks a delayed message against the retained message of its real topic.
// It returns the message to publish.
func (gw *Gateway) checkLimits(ctx context.Context, tenant string, m *command.Message) (*command.Message, limit.Verdict) {
	if !m.Retain || !router.IsDelayed(m.Topic) {
		return m, gw.limits.Judge(ctx, tenant, m)
	}
	due := *m
	_, topic, err := router.SplitDelayed(m.Topic)
	due.Topic, due.Retain = topic, err == nil && m.PayloadSize() > 0 // a deletion frees no space yet
	v := gw.limits.Judge(ctx, tenant, &due)
	if v.Unstored {
		due.Topic, due.Retain = m.Topic, false
		return &due, v
	}
	return m, v
}

// lacksSpace is limit.Guard.LacksSpace, but a delayed message also needs the space of its real topic.
func (gw *Gateway) lacksSpace(ctx context.Context, tenant string, m *command.Message) bool {
	if !router.IsDelayed(m.Topic) {
		return gw.limits.LacksSpace(ctx, tenant, m)
	}
	due := *m
	_, topic, err := router.SplitDelayed(m.Topic)
	due.Topic, due.Retain = topic, m.Retain && m.PayloadSize() > 0 // a deletion frees no space yet
	return err == nil && (gw.limits.NoSpaceInStreams(tenant, m.Topic) || gw.limits.LacksSpace(ctx, tenant, &due))
}

// admitDelayed returns the outcome of a delayed message that must go nowhere, or nil.
func (gw *Gateway) admitDelayed(tenant string, m *command.Message, match publish.Match) *session.Outcome {
	if !router.IsDelayed(m.Topic) {
		return nil
	}
	switch _, target, err := router.SplitDelayed(m.Topic); {
	case err != nil:
		return &session.Outcome{Code: mqtt.TopicNameInvalid}
	case !match.HasStream():
		gw.delayedReady.Delete(tenant)
		return &session.Outcome{Err: errDelayedUnrouted, Reason: "no_leader"}
	case m.QoS == 0 && (gw.limits.NoSpaceInStreams(tenant, m.Topic) || gw.limits.NoSpaceFor(tenant, target)):
		return &session.Outcome{Code: mqtt.QuotaExceeded, Reason: local.DropDiskLow}
	case m.QoS > 0 && gw.refusesWhenDue(tenant, m, target),
		m.QoS == 0 && gw.refuses(tenant, m, match): // the caller checks this for QoS 1 and 2
		return &session.Outcome{Code: mqtt.QuotaExceeded, Reason: local.DropInboxFull}
	}
	return nil
}

// refusesWhenDue reports whether a full queue refuses the real topic of a delayed message. Such messages would
// otherwise pile up until the tenant could delay no others.
func (gw *Gateway) refusesWhenDue(tenant string, m *command.Message, topic []byte) bool {
	due := command.Message{Topic: topic, Publisher: m.Publisher}
	subs := gw.subscribersOf(tenant, topic, nil)
	for shard := uint32(1); subs.partial && shard <= subs.routing.Shards(); shard++ {
		if gw.limits.Refuses(shard, tenant, &due) {
			return true
		}
	}
	return gw.refuses(tenant, &due, subs.match)
}

// RefusingQueues implements group.QueueWatcher.
func (gw *Gateway) RefusingQueues() []state.FullFilter { return gw.limits.RefusingQueues() }

// CheckDelay implements session.Publisher.
func (gw *Gateway) CheckDelay(topic []byte) error {
	seconds, _, _ := router.SplitDelayed(topic)
	if most := setting.MaxDelayS(gw.groups.View()); most != 0 && seconds > most {
		return fmt.Errorf("the delay is %d seconds, but the setting delayed.max_delay allows at most %d", seconds, most)
	}
	return nil
}
