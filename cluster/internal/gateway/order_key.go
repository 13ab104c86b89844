package gateway

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// The Sequencer orders the messages that it routes by their order keys (I56). Those that the shard of a session
// originates pass it by, so the reader of the connection waits for them or with them.

// awaitTurn waits until a persistent session's QoS 2 message may go to its shard, and returns what must be called in
// place of done. If the message fails instead, it calls done and returns nil.
func (gw *Gateway) awaitTurn(ctx context.Context, ref command.SessionRef, m *command.Message, keys []router.OrderKey,
	done func(session.Outcome),
) func(session.Outcome) {
	defer gw.goodbyes.pause(ref)()
	done, failure := gw.sequencer.AwaitTurn(ctx, &publish.Message{Message: m, Tenant: ref.Tenant, Flow: gw.flows.Of(ref), Keys: keys}, done)
	if failure != nil {
		done(*failure)
		return nil
	}
	return done
}

// sharesKey reports whether a queue takes both a message and another topic, and gives them the same order key.
func (gw *Gateway) sharesKey(tenant string, m *command.Message, topic string) bool {
	keys := gw.subscribersOf(tenant, m.Topic, nil).match.OrderKeys(m)
	return keys != nil && gw.subscribersOf(tenant, []byte(topic), nil).match.SharesKey([]byte(topic), keys, m.Topic)
}

// followsResend reports whether a message must wait for the QoS 2 messages that its client has resent. The session
// holds those already, so the gateway does not know their keys. A client resends before it publishes anything new.
func (g *publishGate) followsResend(ref command.SessionRef, m *command.Message) bool {
	return g.mayResend && g.gw.subscribersOf(ref.Tenant, m.Topic, nil).match.OrderKeys(m) != nil
}
