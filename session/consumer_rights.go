package session

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/internal/authorizer"
	"github.com/flotilla-mqtt/flotilla/router"
)

// StreamAuthorizer is an optional interface of an Authorizer or of Rights that can tell in advance whether it would
// withhold a message.
type StreamAuthorizer interface {
	// DeniesPart reports whether a rule forbids reading any topic that matches a stream's filter. It must not block.
	DeniesPart(id *Identity, stream, filter string) bool
}

// MayRead reports whether the client may read every message of a stream with the given topic filter. With an empty
// filter it only checks the permission for the stream's name. It may wait for the authorizer, and after an error
// nothing is decided.
func (k *Consumer) MayRead(ctx context.Context, stream, filter string) (bool, error) {
	if allowed, err := k.maySubscribe(ctx, router.StreamKey(stream)); !allowed || filter == "" {
		return allowed, err
	}
	if allowed, err := k.maySubscribe(ctx, filter); !allowed {
		return false, err
	}
	rules, ok := k.conn.srv.rights.Load().authorizer().(StreamAuthorizer)
	return !ok || !rules.DeniesPart(&k.conn.params.ident, stream, filter), nil
}

// maySubscribe needs a permission even where the ACL grants any filter, because no message is withheld later.
func (k *Consumer) maySubscribe(ctx context.Context, filter string) (bool, error) {
	id, rights := &k.conn.params.ident, &k.conn.srv.rights
	if id.permits != nil {
		answer := id.permits.askFilter(ctx, id, filter, 0)
		if answer.Err != nil {
			return false, answer.Err
		}
		if answer.Result == authorizer.Allow || answer.Result == authorizer.Deny {
			return answer.Result == authorizer.Allow, nil
		}
	}
	return rights.Load().MaySubscribe(id, filter, 0), nil
}

// MayReceive decides a single message of a stream that MayRead has allowed. It matters only with an Authorizer whose
// decisions no rule predicts.
func (k *Consumer) MayReceive(topic []byte) bool {
	id, r := &k.conn.params.ident, k.conn.srv.rights.Load()
	return r.allowsAll || r.delegates(id, false, topic) || r.MayReceive(id, topic)
}

// Denied reports that the client was refused a stream.
func (k *Consumer) Denied(stream string) { k.conn.report.subscriptionDenied(router.StreamKey(stream)) }
