// Package external provides the auth.Chain backends that delegate authentication to another system. JWT
// validates tokens from an identity provider, and Hook calls an HTTP service. Both give the client a
// session.Grant. Authorizer calls an HTTP service about publishes and subscriptions. OIDC verifies the tokens
// of operators for the admin API, with the code of JWT.
//
// A backend that cannot decide returns an error that is not a refusal. The connection then closes without a
// CONNACK, so the client is not admitted but keeps retrying. DESIGN.md explains the design.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
//
// # Out of scope
//
// The package knows nothing about the cluster or the configuration file.
//
// # Goroutines
//
// JWT.Run fetches the issuer's keys until its context is cancelled. A Hook sends its request on the goroutine
// of the login.
//
// # Lock order
//
// The locks of keySet, cache and notices are never held together with another lock.
package external
