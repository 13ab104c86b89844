package gateway

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The route of a shared subscription disappears a moment after its last member has left. So a request for
// another number of partitions is checked several times before it is refused.
const partitionChecks, partitionPause = 10, 100 * time.Millisecond

// maxExtraPartitions bounds the partitions beyond the homes that one command joins. The session server halves a
// command that is refused, so the client does not notice the bound.
const maxExtraPartitions = 1024

// Subscribe implements session.Sessions.
func (gw *Gateway) Subscribe(ctx context.Context, ref command.SessionRef, subs []command.Subscription) ([]session.Granted, error) {
	if granted := gw.resubscribe(ctx, ref, subs); granted != nil {
		return granted, nil
	}
	planned, err := gw.planPartitions(ctx, ref.Tenant, subs)
	if err == nil {
		err = gw.limitQueueQoS(ctx, ref.SessionKey, planned)
	}
	if err != nil {
		return nil, err
	}
	granted, err := gw.subscribe(ctx, ref, planned)
	if err != nil || !slices.ContainsFunc(subs, isShared) {
		return granted, err
	}
	// The routes of the homes are in effect now, and this member keeps them from ending.
	if err := gw.awaitRouting(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", session.ErrUnavailable, err)
	}
	var homes []string
	for i := range granted {
		if !isShared(subs[i]) || mqtt.ReasonCode(granted[i].Code).Failed() {
			continue
		}
		count := gw.partitionsOf(ref.Tenant, subs[i].Filter)
		if count > 1 {
			homes = append(homes, subs[i].Filter)
		}
		// Of two members that create a shared subscription at the same time, one learns the other's number here.
		if granted[i].Terms.Partitions = 0; subs[i].Terms.Partitions != 0 {
			granted[i].Terms.Partitions = uint16(count)
		}
	}
	if err := gw.awaitPartitions(ctx, ref, homes); err != nil {
		return nil, err
	}
	return granted, nil
}

func isShared(s command.Subscription) bool {
	_, _, shared, _ := router.SplitShare(s.Filter)
	return shared
}

// partitionsOf returns the number of queues of a shared subscription, or 0 if it has no route.
func (gw *Gateway) partitionsOf(tenant, filter string) int {
	name, inner, _, _ := router.SplitShare(filter)
	return gw.routes.Table.Partitions(tenant, inner, name)
}

// planPartitions returns the subscriptions with the number of partitions that each gets if it creates its shared
// subscription: the requested one, or that of the setting.
func (gw *Gateway) planPartitions(ctx context.Context, tenant string, subs []command.Subscription) ([]command.Subscription, error) {
	if !slices.ContainsFunc(subs, isShared) {
		return subs, nil
	}
	v := gw.groups.View()
	subs = slices.Clone(subs)
	extra := 0
	for i := range subs {
		count := &subs[i].Terms.Partitions
		switch {
		case !isShared(subs[i]):
			continue
		case *count == 0:
			*count = setting.SharePartitions(v)
		default:
			if err := gw.checkPartitions(ctx, tenant, subs[i].Filter, int(*count)); err != nil {
				return nil, err
			}
		}
		extra += cmp.Or(gw.partitionsOf(tenant, subs[i].Filter), int(*count)) - 1
		if *count == 1 {
			*count = 0
		}
	}
	if extra > maxExtraPartitions {
		return nil, session.ErrRefused(mqtt.QuotaExceeded, "too many partitions in one request")
	}
	return subs, nil
}

// checkPartitions refuses a request to change the number of partitions. It only informs the client: the home
// keeps its number in any case.
func (gw *Gateway) checkPartitions(ctx context.Context, tenant, filter string, want int) error {
	for check := 1; ; check++ {
		have := gw.partitionsOf(tenant, filter)
		if have == 0 || have == want {
			return nil
		}
		if check == partitionChecks || local.Sleep(ctx, partitionPause) != nil {
			return session.ErrRefused(mqtt.ImplementationSpecificError, fmt.Sprintf(
				"the shared subscription exists with partitions=%d, which cannot be changed to %d: "+
					"request %d, use another share name, or drain and delete it first", have, want, have))
		}
	}
}

// awaitPartitions returns when the homes have opened their partitions, and the session has joined them all (I5).
// The shards do that by themselves, so a member ends up in all partitions also if this node fails.
func (gw *Gateway) awaitPartitions(ctx context.Context, ref command.SessionRef, homes []string) error {
	if len(homes) == 0 {
		return nil
	}
	passed := make(chan error, len(homes))
	for _, filter := range homes {
		cmd := command.ShareMember{Filter: filter, Member: command.SessionKey{Tenant: ref.Tenant}, Event: command.ShareBarrier}
		go func() {
			passed <- gw.barrier(ctx, ref.Tenant, filter, func(dst []byte) []byte { return command.AppendShareMember(dst, &cmd) })
		}()
	}
	var failed error
	for range homes {
		if err := <-passed; err != nil {
			failed = err
		}
	}
	if failed != nil {
		return failed
	}
	return gw.barrier(ctx, ref.Tenant, ref.ClientID, func(dst []byte) []byte {
		return command.AppendSubscribe(dst, &command.Subscribe{Ref: ref})
	})
}

// barrier proposes a command that returns the gate of a key's shard, and waits for that gate. It never returns
// a refusal, because the subscriptions exist by now.
func (gw *Gateway) barrier(ctx context.Context, tenant, key string, encode func([]byte) []byte) error {
	l := gw.LaneOf(tenant, key)
	res, index, err := gw.ProposeThrough(ctx, l, encode, nil)
	switch {
	case err != nil:
		return err
	case res.Code == command.StaleEpoch, res.Code == command.UnknownSession:
		return session.ErrStale
	case res.Code != command.OK:
		return session.ErrUnavailable
	}
	return gw.Effective(ctx, l.Answerer(&res).Shard, index, res.Gate)
}
