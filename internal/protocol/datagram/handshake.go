package datagram

import (
	"crypto/rand"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"errors"

	"github.com/pion/dtls/v3"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// The handshake obeys SNConfig.MaxDatagram between these bounds. The lower one holds an unfragmented
// HelloVerifyRequest or Finished, which the pipe inspects. The upper one avoids IP fragmentation on a listener that
// allows large messages.
const (
	minHandshakeDatagram = 128
	maxHandshakeDatagram = 1200
)

// accept is the goroutine of a new association. It runs the handshake, and then serves.
func (a *association) accept() {
	t := a.table
	conn, err := dtls.ServerWithOptions(a.pipe, a.origin, a.serverOptions()...)
	if err == nil {
		a.connMu.Lock()
		a.conn = conn
		a.connMu.Unlock()
		err = conn.Handshake()
	}
	if err == nil {
		err = a.established()
	}
	if err != nil {
		a.end(err)
		a.reportFailure()
		a.finish()
		close(a.finished)
		return
	}
	if a.failure != nil {
		a.failure.Stop()
	}
	t.establish(a)
	a.serve()
}

func (a *association) serverOptions() []dtls.ServerOption {
	t := a.table
	size := min(max(t.base.Config().SN.MaxDatagram, minHandshakeDatagram), maxHandshakeDatagram)
	options := []dtls.ServerOption{
		dtls.WithMTU(size - recordHeader - handshakeHeader), // pion/dtls adds the headers to a fragment of this size
		dtls.WithLoggerFactory(t.logs),
		dtls.WithConnectionIDGenerator(func() []byte { return t.newConnectionID(a) }),
	}
	files := t.base.TLS()
	if files == nil {
		return append(options, dtls.WithCipherSuites(keySuites()...), dtls.WithPSK(a.lookUpKey))
	}
	options = append(options, dtls.WithCipherSuites(certificateSuites(files.CipherSuites)...),
		dtls.WithGetCertificate(func(hello *dtls.ClientHelloInfo) (*tls.Certificate, error) {
			if hello.ServerName != "" {
				a.proof.ServerName = hello.ServerName
			}
			return &files.Certificates[0], nil
		}))
	if files.ClientAuth == tls.NoClientCert {
		return options
	}
	mode := dtls.RequireAndVerifyClientCert
	if files.ClientAuth == tls.VerifyClientCertIfGiven {
		mode = dtls.VerifyClientCertIfGiven
	}
	return append(options, dtls.WithClientAuth(mode), dtls.WithClientCAs(files.ClientCAs),
		dtls.WithVerifyPeerCertificate(func(_ [][]byte, chains [][]*x509.Certificate) error {
			a.proof.Chains, a.proof.verifiedWith = chains, files.ClientCAs
			a.proof.CommonName, a.proof.CertifiedName = t.base.Names(chains)
			return t.base.CheckRevoked(chains)
		}))
}

// lookUpKey gives an unknown identity and a throttled peer a random key, so that the peer cannot tell it from a wrong key.
func (a *association) lookUpKey(identity []byte) ([]byte, error) {
	decoy := []byte(rand.Text())
	credential, ok := a.table.keys(string(identity))
	failure, admitted := a.table.guesses.admit(a.origin.remote.Addr(), string(identity))
	if a.failure = failure; !admitted || !ok || len(credential.Key) == 0 {
		credential = Credential{Key: decoy}
	}
	a.proof.PSKIdentity, a.proof.key, a.proof.serial = string(identity), credential.Key, credential.Serial
	a.proof.Proven = credential.Proven
	return credential.Key, nil
}

// expects reports whether this is the cookie that pion/dtls has sent.
func (a *association) expects(cookie []byte) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(cookie) > 0 && subtle.ConstantTimeCompare(cookie, a.cookie) == 1
}

// verified notes that the peer has returned its cookie. It is false if the association has ended.
func (a *association) verified(ticket *transport.Ticket) bool {
	cfg := a.table.base.Config()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.cause != nil {
		return false
	}
	a.stage, a.ticket, a.cookie, a.budget = stageHandshake, ticket, nil, cfg.PreConnectMax
	a.expireInLocked(stageTimeouts * cfg.HandshakeTimeout)
	return true
}

// established notes a finished handshake. The association keeps its pending place until a client connects.
func (a *association) established() error {
	a.mu.Lock()
	cause, ticket := a.cause, a.ticket
	if cause == nil {
		a.stage = stageEstablished
		a.expireInLocked(unusedLife)
	}
	a.mu.Unlock()
	if cause != nil {
		return cause
	}
	if err := ticket.Hold(a.proof.Chains); err != nil {
		return err
	}
	ticket.Accepted(TransportDTLS)
	ticket.Waiting(true)
	return nil
}

// reportFailure logs and counts a handshake that has failed. An unverified address may be forged, so it is
// not logged.
func (a *association) reportFailure() {
	a.mu.Lock()
	stage, cause := a.stage, a.cause
	a.mu.Unlock()
	base, peer := a.table.base, a.origin.udpAddr()
	switch {
	case errors.Is(cause, ErrClosed):
	case stage == stageHello:
		base.Drop(dropUnverified)
	case a.proof.key != nil:
		base.Refuse(peer, refusedKey, nil)
		a.table.handler.LoginFailed(a.origin.remote, a.proof.name())
	case errors.Is(cause, errEvicted): // the admission has counted it
	case errors.Is(cause, errExpired), errors.Is(cause, errReplaced):
		base.Refuse(peer, transport.RefusedTimeout, nil)
	default:
		base.Refuse(peer, transport.RefusedTLS, cause)
	}
}
