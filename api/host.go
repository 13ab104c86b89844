package api

import (
	"net"
	"net/http"
	"path"
	"slices"
	"strings"
)

// hostAllowed refuses names on loopback: a web page whose name was made to
// point at 127.0.0.1 must not read the API of a node (DNS rebinding).
func hostAllowed(r *http.Request) bool {
	if !onLoopback(r) {
		return true
	}
	host := hostOf(r)
	return host == "localhost" || net.ParseIP(host) != nil
}

// hostOf returns the Host of a request without its port and brackets.
func hostOf(r *http.Request) string {
	host := r.Host
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	if n := len(host); n > 2 && host[0] == '[' && host[n-1] == ']' {
		host = host[1 : n-1]
	}
	return host
}

// localName reports whether a host is an IP address, or a name that nobody can register in the public DNS.
func localName(host string) bool {
	domain := path.Ext(strings.ToLower(strings.TrimSuffix(host, ".")))
	return net.ParseIP(host) != nil || slices.Contains([]string{"", ".localhost", ".local", ".internal", ".svc"}, domain)
}

// keyNeededForHost is the answer to a request without a key that reached a loopback address under a host
// name. Once keys are in use it is 401, which makes the dashboard behind a reverse proxy ask for one.
func (s *Server) keyNeededForHost() *problem {
	if g := s.gate; g.configured() && (g.access.APIKeys || g.access.SingleSignOn != nil || !g.access.Certificates) {
		return g.unauthenticated()
	}
	p := newProblem(403, codeOf(403), "Host header rejected (DNS rebinding protection): without an API key, "+
		"a request on loopback must use an IP address or localhost")
	p.Hints = []string{"to use a host name, as behind a reverse proxy, create an API key on the node: " +
		"flotilla apikey add NAME --role admin"}
	return p
}

// publicNameRefused is the answer to an anonymous request beyond loopback whose Host is no localName.
func publicNameRefused() *problem {
	p := newProblem(403, codeOf(403), "Host header rejected (DNS rebinding protection): without an API key, a request "+
		"must use an IP address, a name without a dot, or a name that ends in .localhost, .local, .internal or .svc")
	p.Hints = []string{"create an API key on the node, or set admin.allow_anonymous: true to accept every name"}
	return p
}
