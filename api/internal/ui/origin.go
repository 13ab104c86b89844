package ui

import (
	"net/http"
	"strings"
)

// Admit lets a page go on through this node when the node that served it is gone. It reports whether a
// request that names an origin is admitted, and then sets the headers that tell the browser so.
//
// A request with a key is admitted from every origin, because nodes do not know the names by which people
// reach them. The API judges such a request by its key alone, and a foreign page has none. A request without
// a key is never admitted. Behind a tunnel, a foreign page may have the very address of a member.
func Admit(w http.ResponseWriter, r *http.Request) bool {
	origin := r.Header.Get("Origin")
	if origin == "" || !showsKey(r) {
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
