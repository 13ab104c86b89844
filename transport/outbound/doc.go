// Package outbound makes the HTTP clients with which a node calls other systems. They follow no redirect, use
// no proxy and dial no link-local address.
//
// It must not know what is sent. It has no goroutines and no locks but those of net/http.
package outbound
