package view

import (
	"crypto/sha256"
	"slices"
)

// ScopePublish is the scope of keys that may publish messages, use device commands, and do nothing else. It can be
// combined with the scope of a tenant.
const ScopePublish = "publish"

// KeyHash returns the hash under which the cluster stores the secret of a key with these scopes.
//
// A version that does not know ScopePublish would ignore it beside the scope of a tenant, and give the key its
// full role. Such a key is therefore hashed with a prefix that no HTTP header can contain, and that version
// rejects it as a wrong key.
func KeyHash(secret string, scopes []string) [sha256.Size]byte {
	if slices.Contains(scopes, ScopePublish) {
		secret = "\x00" + ScopePublish + "\x00" + secret
	}
	return sha256.Sum256([]byte(secret))
}
