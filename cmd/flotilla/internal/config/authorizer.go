package config

import (
	"reflect"
	"time"
)

// Authorizer is the HTTP service that decides the publishes and subscriptions for which no ACL rule matches.
type Authorizer struct {
	URL               URL      `key:"url" template:"true" help:"URL of the service that decides the publishes and subscriptions for which no ACL rule matches. It may contain placeholders such as ${username}."`
	Method            string   `key:"method" oneof:"post get" help:"HTTP method for the authorizer. With get, the node sends the fields of body as query parameters."`
	Headers           Fields   `key:"headers" help:"HTTP headers for the authorizer. Values may contain placeholders."`
	Body              Fields   `key:"body" help:"Fields of the request to the authorizer. Values may contain placeholders. If unset, username, clientid, action and topic, plus tenant if it serves several."`
	Response          string   `key:"response" oneof:"emqx5 emqx4" help:"Response format of the authorizer. With emqx4, status 200 allows without a result field."`
	AuthorizationFile string   `key:"authorization_file" help:"File with the value of the Authorization header for the authorizer."`
	CA                string   `key:"ca" help:"PEM file with the CA certificates that verify the authorizer. If unset, those of the system."`
	Timeout           Duration `key:"timeout" help:"Timeout of one request to the authorizer, at most 4s."`
	Cache             Duration `key:"cache" help:"How long an answer of the authorizer applies, at least 1s. Subscriptions and wills are rechecked at this interval."`
	CacheSize         Size     `key:"cache_size" help:"Memory for the authorizer's answers, at least 1MiB. A full cache evicts the oldest."`
	Stale             Duration `key:"stale" help:"How much longer an expired answer applies while the authorizer is unavailable."`
	Tenants           []string `key:"tenants" help:"Tenants for which the authorizer decides, or * for all. If empty, only the default tenant."`
}

func defaultAuthorizer() Authorizer {
	return Authorizer{
		Method: "post", Response: "emqx5", Timeout: Duration(2 * time.Second), Cache: Duration(time.Minute), CacheSize: 64 << 20,
	}
}

// Backend returns the keys that the authorizer has in common with a login service.
func (a *Authorizer) Backend() *Backend {
	return &Backend{
		URL: a.URL, Method: a.Method, Headers: a.Headers, Body: a.Body, Response: a.Response,
		AuthorizationFile: a.AuthorizationFile, Timeout: a.Timeout,
	}
}

// customized reports whether any key differs from its default.
func (a *Authorizer) customized() bool {
	scalars := *a
	scalars.Headers, scalars.Body, scalars.Tenants = nil, nil, nil
	return len(a.Headers)+len(a.Body)+len(a.Tenants) > 0 ||
		!reflect.DeepEqual(scalars, defaultAuthorizer()) && !reflect.ValueOf(scalars).IsZero()
}

func (a *Authorizer) check(bad badFn) {
	switch {
	case !a.customized():
	case a.URL == "":
		bad("auth.authorizer.url is missing, so the other keys of auth.authorizer have no effect")
	case a.Timeout <= 0 || a.Timeout > maxHookTimeout:
		bad("auth.authorizer.timeout is %s: it must be above 0 and at most %s", a.Timeout, maxHookTimeout)
	case a.Cache < Duration(time.Second):
		bad("auth.authorizer.cache is %s: it must be at least 1s", a.Cache)
	case a.CacheSize < 1<<20:
		bad("auth.authorizer.cache_size is %s: it must be at least 1MiB", a.CacheSize)
	}
}

func (c *Config) warnOfAuthorizer(warn badFn) {
	a := &c.Auth.Authorizer
	if a.URL != "" && len(c.Auth.Chain) == 0 {
		warn("auth.authorizer is set without auth.chain, so a client can claim any user name")
	}
	if a.CA != "" && a.URL.plaintext() {
		warn("auth.authorizer.ca has no effect, because the URL is not https")
	}
	if b := a.Backend(); len(a.Body) > 0 && !b.sends("${action}") && !b.sends("${access}") {
		warn("auth.authorizer.body has no ${action}, so a client that may subscribe may also publish")
	}
}
