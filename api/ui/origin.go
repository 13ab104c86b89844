package ui

import (
	"net"
	"net/http"
	"strings"
)

// Admit lets a page go on through this node when the node that served it is gone. It reports whether a
// request that names an origin is admitted, and then sets the headers that tell the browser so. local says
// that the request came to a loopback address.
//
// A request with a key is admitted from every origin, because nodes do not know the names by which people
// reach them. The API judges such a request by its key alone, and a foreign page has none. A request without
// a key must come from the admin address of a member.
func (d Dashboard) Admit(w http.ResponseWriter, r *http.Request, local bool) bool {
	origin := r.Header.Get("Origin")
	if origin == "" || !showsKey(r) && !d.ofMember(origin, r.TLS != nil, local) {
		return false
	}
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", origin)
	h.Add("Vary", "Origin")
	if r.Method == http.MethodOptions {
		h.Set("Access-Control-Allow-Methods", "GET, POST, PUT, PATCH, DELETE")
		h.Set("Access-Control-Allow-Headers", "Authorization, Content-Type, If-Match")
		h.Set("Access-Control-Max-Age", "600")
	}
	return true
}

// showsKey says whether a request has a bearer key, or is a browser's question before one that may have.
// Other schemes do not count: a browser adds those by itself.
func showsKey(r *http.Request) bool {
	if r.Method == http.MethodOptions {
		return strings.Contains(r.Header.Get("Access-Control-Request-Headers"), "authorization")
	}
	return strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ")
}

func (d Dashboard) ofMember(origin string, secure, local bool) bool {
	scheme, addr, _ := strings.Cut(origin, "://")
	host, port := split(addr)
	// Seen from another machine, a page on loopback is some program of that machine.
	if port == "" || secure != (scheme == "https") || loopback(host) != local {
		return false
	}
	for _, n := range d.members() {
		at, adminPort := split(n.AdminAddr)
		if at == "" || net.ParseIP(at).IsUnspecified() {
			at, _ = split(n.ClusterAddr)
		}
		if port == adminPort && (host == at || host == "localhost" && loopback(at)) {
			return true
		}
	}
	return false
}

func loopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
