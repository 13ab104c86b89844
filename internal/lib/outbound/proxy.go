package outbound

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpproxy"
)

// errProxyURL omits the value, because any part of a malformed one may be a password.
var errProxyURL = errors.New("HTTPS_PROXY must be a URL such as http://USER:PASSWORD@HOST:PORT, " +
	"with special characters in the password percent-encoded")

// Proxied makes the https requests of a transport follow HTTPS_PROXY and NO_PROXY. The result names the proxy in its
// errors. A malformed HTTPS_PROXY fails the requests to which it applies, whereas net/http would connect directly.
func Proxied(t *http.Transport) http.RoundTripper {
	env := httpproxy.FromEnvironment()
	selects := (&httpproxy.Config{HTTPSProxy: "any", NoProxy: env.NoProxy}).ProxyFunc()
	t.Proxy = func(r *http.Request) (*url.URL, error) {
		if u, err := selects(r.URL); u == nil || env.HTTPSProxy == "" {
			return nil, err
		}
		return parseProxy(env.HTTPSProxy)
	}
	return proxied{t}
}

func parseProxy(address string) (*url.URL, error) {
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	u, err := url.Parse(address)
	if err != nil || !slices.Contains([]string{"http", "https", "socks5", "socks5h"}, u.Scheme) || u.Hostname() == "" ||
		strings.Trim(u.Path, "/") != "" || strings.ContainsAny(address, "?#") {
		return nil, errProxyURL
	}
	return u, nil
}

type proxied struct{ *http.Transport }

// RoundTrip adds the proxy to an error, because its refusal would otherwise read as that of the service.
func (p proxied) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := p.Transport.RoundTrip(r)
	if u, _ := p.Proxy(r); err != nil && u != nil {
		err = fmt.Errorf("through the proxy %s: %w", u.Host, err)
	}
	return resp, err
}
