package local

import "crypto/x509"

// Webhook is a receiver to which the node posts events.
type Webhook struct {
	URL string
	// Roots sign the receiver's certificate. nil stands for those of the machine.
	Roots *x509.CertPool
	// Secrets each sign every request, so that a receiver can change from one to the next.
	Secrets [][]byte
	// Events are names such as node.down, or kinds such as client. Without any, all events are posted.
	Events []string
}
