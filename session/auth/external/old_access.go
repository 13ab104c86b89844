package external

import (
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

// oldAccess keeps an upgrade from locking out the clients of a backend. With the zero value, the cluster is a new one.
type oldAccess struct{ kept func() bool }

// KeepOldAccess implements auth.External.
func (o *oldAccess) KeepOldAccess(kept func() bool) { o.kept = kept }

func (o *oldAccess) keepsOldAccess() bool { return o.kept != nil && o.kept() }

// parseRules reads the ACL rules of a login.
func (o *oldAccess) parseRules(text []byte) (session.GrantedRules, error) {
	if o.keepsOldAccess() {
		return acl.ParseGrantedLoosely(text)
	}
	return acl.ParseGranted(text)
}
