package session

import "github.com/flotilla-mqtt/flotilla/router"

// PrefixAuthorizer is an optional interface of an Authorizer or of Rights, whose other methods see topics without
// the prefixes of delays and streams.
type PrefixAuthorizer interface {
	// DeniesPrefixed reports whether a rule forbids publishing to $delayed/SECONDS/TOPIC, or else reading
	// $stream/NAME/TOPIC, where TOPIC may be a filter. It must not block or keep written.
	DeniesPrefixed(id *Identity, publish bool, written []byte) bool
}

func (r *enforced) deniesPrefixed(id *Identity, publish bool, written []byte) bool {
	p, ok := r.Rights.(PrefixAuthorizer)
	if c, wrapped := r.Rights.(configured); wrapped {
		p, ok = c.Authorizer.(PrefixAuthorizer)
	}
	return ok && p.DeniesPrefixed(id, publish, written)
}

// deniesStreamed reports whether a rule forbids reading a topic from this stream in particular.
func (r *enforced) deniesStreamed(id *Identity, stream string, topic []byte) bool {
	return stream != "" && !r.allowsAll && r.deniesPrefixed(id, false, []byte(router.StreamPrefix+stream+"/"+string(topic)))
}
