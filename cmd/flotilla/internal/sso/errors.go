package sso

import "errors"

var (
	// ErrEnded means that only a new login can produce a token.
	ErrEnded = errors.New("the login has ended")
	// ErrRefused means that the provider has answered a request with an OAuth error.
	ErrRefused = errors.New("the identity provider refused the request")
	// ErrPlaintext means that a URL of the provider would expose a token or a password to the network.
	ErrPlaintext = errors.New("the identity provider must use https, except on loopback")
)
