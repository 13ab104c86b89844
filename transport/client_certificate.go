package transport

import (
	"crypto/x509"
	"time"

	"go.uber.org/zap"
)

// Identity says which part of a client's certificate names its user.
type Identity byte

// The parts.
const (
	// IdentityCN is the common name. It is the default.
	IdentityCN Identity = 0
	// IdentitySAN is the first alternative name: a DNS name, else a URI, else an address of e-mail.
	IdentitySAN Identity = 1
)

// CertifiedName returns the user that the client's verified certificate names, or "".
func (c *Conn) CertifiedName() string {
	if s := c.t.tlsState(); s != nil {
		return certifiedName(c.port.cfg.TLSFiles, s.VerifiedChains)
	}
	return ""
}

// certifiedName returns the user that verified chains name, or "". With nil files it is the common name.
func certifiedName(files *TLSFiles, chains [][]*x509.Certificate) string {
	if len(chains) == 0 || len(chains[0]) == 0 {
		return ""
	}
	switch leaf := chains[0][0]; {
	case files == nil || files.Identity == IdentityCN:
		return leaf.Subject.CommonName
	case len(leaf.DNSNames) > 0:
		return leaf.DNSNames[0]
	case len(leaf.URIs) > 0:
		return leaf.URIs[0].String()
	case len(leaf.EmailAddresses) > 0:
		return leaf.EmailAddresses[0]
	}
	return ""
}

// handshake starts TLS with a client. It notes a connection whose certificate a later list may revoke.
func (c *certificates) handshake(t *tracked) error {
	set := c.current()
	if err := startTLS(t, set.server); err != nil || set.revocations == nil {
		return err
	}
	chains := t.tlsState().VerifiedChains
	c.holders.Store(t, chains)
	if !t.onClose(func() { c.holders.Delete(t) }) {
		c.holders.Delete(t)
	}
	return c.current().revocations.Revoked(chains) // a new list may have come during the handshake
}

// closeRevoked closes the connections whose certificates the lists in force revoke.
func (c *certificates) closeRevoked() {
	for t, chains := range c.holders.Range {
		if err := c.current().revocations.Revoked(chains.([][]*x509.Certificate)); err != nil {
			c.lg.Info("closing a connection after a revocation check", zap.Error(err))
			t.(interface{ kill() }).kill()
		}
	}
}

// CRLExpired reports whether a CRL of the port has expired, and since when. The port then refuses the devices
// of that CA.
func (p *ClientPort) CRLExpired() (since time.Time, expired bool) { return p.certs.crlExpired() }

// crlExpired may be called on nil.
func (c *certificates) crlExpired() (since time.Time, expired bool) {
	if c == nil || c.current().revocations == nil {
		return since, false
	}
	since = c.current().revocations.Expiry()
	return since, !since.IsZero() && time.Now().After(since)
}
