package authorizer

import (
	"context"
	"time"
)

// Client is what a service may learn about a client.
type Client struct {
	// Tenant is the tenant's ID.
	Tenant, Username, ClientID string
	// The other fields are empty for a client that is not connected.
	Host, Port, Listener, Protocol, CommonName, Subject string
	// RawSubject is the DER encoding of Subject.
	RawSubject string
}

func (c Client) bytes() int {
	return len(c.Tenant) + len(c.Username) + len(c.ClientID) + len(c.Host) + len(c.Port) + len(c.Listener) +
		len(c.Protocol) + len(c.CommonName) + len(c.Subject) + len(c.RawSubject)
}

// Question is a publish to a topic, or else a subscription to a filter.
type Question struct {
	Topic           string
	QoS             byte
	Publish, Retain bool
}

// Result is the decision of a service.
type Result byte

// The results.
const (
	Unknown Result = iota // the service has failed, or was not called yet
	Allow
	Deny
	Unclear // the response has no result; a Cache returns Ignore, with Answer.Unclear
	Ignore  // the ACL's default decides
)

// String returns the label of the result in metrics.
func (r Result) String() string { return [...]string{"error", "allow", "deny", "ignore", "ignore"}[r] }

// Answer is a result, and the time until which it applies.
type Answer struct {
	Result Result
	// Unclear marks an Ignore that may be an error message, and so must not end a subscription.
	Unclear bool
	Until   time.Time
	// Err says why the result is Unknown.
	Err error
}

// Service is the system that decides.
type Service interface {
	// Serves reports whether the service decides for the tenant with this ID.
	Serves(tenant string) bool
	// Reduce removes the details of a connection that requests do not contain, so that answers outlive it.
	Reduce(c Client) Client
	// Decide makes one request, within a timeout. It returns Unknown if and only if it returns an error.
	Decide(ctx context.Context, c Client, q Question) (Result, error)
}

// Scope selects clients of one tenant. An empty Username or ClientID matches all.
type Scope struct{ Tenant, Username, ClientID string }

// Has reports whether the scope includes a client.
func (s Scope) Has(c Client) bool {
	return s.Tenant == c.Tenant && (s.Username == "" || s.Username == c.Username) &&
		(s.ClientID == "" || s.ClientID == c.ClientID)
}
