package transport

import (
	"fmt"
	"net/url"
	"path"
	"strings"
)

// checkOrigins refuses patterns that would silently match nothing.
func checkOrigins(origins []string) error {
	for _, o := range origins {
		if _, err := path.Match(o, ""); err != nil || strings.Trim(o, "/ ") == "" {
			return fmt.Errorf("%w: invalid origin pattern %q", ErrConfig, o)
		}
	}
	return nil
}

// originAllowed holds ClientConfig.Origins for a page of a browser, which names its origin as
// "scheme://host:port", without the port where it is that of the scheme, or as "null" if it is a file.
// Clients that are no browsers name none.
func (p *ClientPort) originAllowed(origin, host string) bool {
	if origin == "" || p.anyPage && (p.cfg.SameHostOnly == nil || !p.cfg.SameHostOnly()) {
		return true
	}
	u, err := url.Parse(strings.ToLower(origin))
	if err != nil {
		return false
	}
	if u.Host != "" && withPort(u.Host, u.Scheme) == withPort(strings.ToLower(host), u.Scheme) {
		return true
	}
	if p.anyPage {
		return u.Host != "" && strings.EqualFold(u.Hostname(), (&url.URL{Host: host}).Hostname())
	}
	for _, pattern := range p.cfg.Origins {
		if originFits(strings.TrimRight(strings.ToLower(strings.TrimSpace(pattern)), "/"), u) {
			return true
		}
	}
	return false
}

// originFits compares with a host, or with a scheme and a host. Without a port the pattern is for every port.
func originFits(pattern string, origin *url.URL) bool {
	if origin.Host == "" { // of a file
		return pattern == "*" || pattern == origin.String()
	}
	full := withPort(origin.Host, origin.Scheme)
	name := full[:strings.LastIndexByte(full, ':')]
	for _, target := range []string{name, full} {
		if strings.Contains(pattern, "://") {
			target = origin.Scheme + "://" + target
		}
		if ok, _ := path.Match(pattern, target); ok || pattern == target { // path.Match takes an IPv6 address for a set of letters
			return true
		}
	}
	return false
}

// withPort adds the port that browsers leave out.
func withPort(host, scheme string) string {
	switch {
	case strings.LastIndexByte(host, ':') > strings.LastIndexByte(host, ']'):
		return host
	case scheme == "https" || scheme == "wss":
		return host + ":443"
	}
	return host + ":80"
}
