package gateway

import (
	"context"
	"errors"
	"sync"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// limitQueueQoS lowers the QoS of subscriptions to what their declared queues deliver, so that the SUBACK promises no
// more, and refuses QoS 0 where a queue does. It costs a commit for each existing shared subscription that is requested
// with QoS 0 or 2, or by an MQTT-SN client, which would run out of topic IDs for explicit answers.
func (gw *Gateway) limitQueueQoS(ctx context.Context, key command.SessionKey, subs []command.Subscription) error {
	var wg sync.WaitGroup
	var errs []error
	for i := range subs {
		sub := &subs[i]
		if !isShared(*sub) {
			continue
		}
		device := gw.server.IsDevice(key)
		if sub.QoS == 1 && !device || gw.partitionsOf(key.Tenant, sub.Filter) == 0 {
			continue
		}
		if errs == nil {
			errs = make([]error, len(subs))
		}
		failed := &errs[i]
		wg.Go(func() { *failed = gw.askQueueQoS(ctx, key.Tenant, sub, device) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (gw *Gateway) askQueueQoS(ctx context.Context, tenant string, sub *command.Subscription, device bool) error {
	cmd := command.ShareMember{Filter: sub.Filter, Member: command.SessionKey{Tenant: tenant}, Event: command.ShareBarrier}
	encode := func(dst []byte) []byte { return command.AppendShareMember(dst, &cmd) }
	res, _, err := gw.ProposeThrough(ctx, gw.LaneOf(tenant, sub.Filter), encode, nil)
	switch {
	case err != nil:
		return err
	case res.Code != command.OK:
		return session.ErrUnavailable
	case len(res.Codes) > 2 && device:
		return session.ErrRefused(mqtt.ImplementationSpecificError, "an MQTT-SN client cannot join a queue with explicit answers")
	case len(res.Codes) > 1 && sub.QoS < res.Codes[1]:
		return session.ErrRefused(mqtt.ImplementationSpecificError, "this queue refuses QoS 0: subscribe with QoS 1")
	case len(res.Codes) > 0:
		sub.QoS = min(sub.QoS, res.Codes[0])
	}
	return nil
}
