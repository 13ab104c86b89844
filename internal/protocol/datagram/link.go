package datagram

import (
	"crypto/tls"
	"crypto/x509"
	"net/netip"
	"time"
)

// The values of Link.Transport.
const (
	TransportPlain = "sn"
	TransportDTLS  = "dtls"
)

// Handler takes what a port receives.
type Handler interface {
	// Receive takes one datagram, which is valid only during the call. It must not block. Calls for one link
	// come in order, and calls for different links may be concurrent.
	Receive(l Link, datagram []byte)
	// Closed reports that a DTLS association has ended. It is the last call for that link, and never comes
	// from inside a method of Link.
	Closed(l Link)
	// LoginFailed reports a handshake with an unknown PSK identity or a wrong key, which the port does not
	// log. The address is verified, and the identity is only a claim. It must not block.
	LoginFailed(peer netip.AddrPort, identity string)
}

// Link is the way to one peer. Its methods are safe for concurrent use, also inside Handler.Receive. On a
// plain link, Hold, Release, Keep and Close do nothing.
type Link interface {
	// Key identifies the link. An association keeps its key when its address changes.
	Key() Key
	// Send sends one datagram. It does not wait for the peer, and does not retain the slice.
	Send(datagram []byte) error
	// Remote returns the current address of the peer.
	Remote() netip.AddrPort
	// Local returns the address that the peer has dialed.
	Local() netip.AddrPort
	// Transport returns TransportPlain or TransportDTLS.
	Transport() string
	// Overhead returns how many bytes Send adds to a datagram.
	Overhead() int
	// Identity returns what the handshake has established.
	Identity() Identity
	// Hold reports that a client is connected over the link. The association does not expire until Release.
	// Without Hold or Keep, it expires one minute after its handshake.
	Hold()
	// Release undoes one Hold. The association stays for at least another hour.
	Release()
	// Keep makes the association stay for at least d from now.
	Keep(d time.Duration)
	// Close ends the association and tells the peer. It does not block.
	Close()
}

// Key identifies a link within its port. A plain link has only the addresses, and a DTLS link only a number.
type Key struct {
	Remote      netip.AddrPort
	Local       netip.Addr
	Association uint64
}

// Identity is what a DTLS handshake has established about the peer.
type Identity struct {
	// PSKIdentity names the key that the peer has proven to know.
	PSKIdentity string
	// Proven is the Credential.Proven of that key.
	Proven any
	// CommonName and CertifiedName come from a verified client certificate.
	CommonName, CertifiedName string
	// ServerName is the host name that the peer has asked a certificate for (SNI).
	ServerName string
	// Chains are the verified chains of the client certificate. Nobody may modify them.
	Chains [][]*x509.Certificate
}

// TLS returns what login backends need to know of a handshake with certificates, or nil if there is nothing.
func (id Identity) TLS() *tls.ConnectionState {
	if id.ServerName == "" && len(id.Chains) == 0 {
		return nil
	}
	return &tls.ConnectionState{HandshakeComplete: true, ServerName: id.ServerName, VerifiedChains: id.Chains}
}

// Credential is the pre-shared key of a user.
type Credential struct {
	// Key is the secret. Nobody may modify it.
	Key []byte
	// Proven describes the user to the Handler.
	Proven any
	// Serial tells the user apart from a former one with the same name and key.
	Serial uint64
}

// KeyFunc returns the key for a PSK identity, or false if that identity may not log in. It must not block: the
// port calls it for every datagram, and ends an association when the answer changes.
type KeyFunc func(identity string) (Credential, bool)

// plainLink is a link without DTLS. The port keeps no state for it.
type plainLink struct {
	socket *socket
	path   path
}

func (l plainLink) Key() Key                   { return Key{Remote: l.path.remote, Local: l.path.local} }
func (l plainLink) Send(datagram []byte) error { return l.socket.send(datagram, l.path) }
func (l plainLink) Remote() netip.AddrPort     { return l.path.remote }
func (l plainLink) Local() netip.AddrPort      { return l.socket.dialed(l.path) }
func (plainLink) Transport() string            { return TransportPlain }
func (plainLink) Overhead() int                { return 0 }
func (plainLink) Identity() Identity           { return Identity{} }
func (plainLink) Hold()                        {}
func (plainLink) Release()                     {}
func (plainLink) Keep(time.Duration)           {}
func (plainLink) Close()                       {}
