// Package outbound creates the HTTP clients that a node uses to call external services. They do not follow
// redirects or dial link-local addresses, and use a proxy only if they are Proxied.
//
// The package knows nothing about the content of requests. It has no goroutines or locks except those of
// net/http.
package outbound
