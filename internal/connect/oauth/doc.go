// Package oauth gets and caches access tokens by the OAuth2 client credentials grant.
//
// Its errors are sink.Unreachable, so they never make a dead letter, and they quote nothing that the token
// endpoint has sent except a standard error code.
//
// It must not know targets or retries. It has no goroutines. One lock lets callers share a token request.
package oauth
