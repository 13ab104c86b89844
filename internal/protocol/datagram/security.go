package datagram

import (
	"cmp"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/pion/dtls/v3"
	"github.com/pion/logging"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// keySuites returns the AEAD cipher suites for pre-shared keys. The client's order of preference decides.
func keySuites() []dtls.CipherSuiteID {
	return []dtls.CipherSuiteID{
		dtls.TLS_PSK_WITH_AES_128_GCM_SHA256, dtls.TLS_PSK_WITH_AES_128_CCM, dtls.TLS_PSK_WITH_AES_128_CCM_8,
		dtls.TLS_PSK_WITH_AES_256_CCM_8, dtls.TLS_PSK_WITH_CHACHA20_POLY1305_SHA256,
		dtls.TLS_ECDHE_PSK_WITH_CHACHA20_POLY1305_SHA256,
	}
}

// certificateSuites returns the AEAD cipher suites for certificates: those in allowed, or all if it is empty.
func certificateSuites(allowed []uint16) []dtls.CipherSuiteID {
	return slices.DeleteFunc([]dtls.CipherSuiteID{
		dtls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, dtls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
		dtls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, dtls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
		dtls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, dtls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
		dtls.TLS_ECDHE_ECDSA_WITH_AES_128_CCM, dtls.TLS_ECDHE_ECDSA_WITH_AES_128_CCM_8,
	}, func(id dtls.CipherSuiteID) bool { return len(allowed) > 0 && !slices.Contains(allowed, uint16(id)) })
}

// checkSecurity refuses settings that DTLS cannot honor.
func checkSecurity(base *transport.PacketPort, keys KeyFunc) error {
	files, psk := base.TLS(), base.Config().PSK != transport.PSKOff
	problem := ""
	switch {
	case psk && keys == nil:
		problem = "psk needs a source of keys"
	case files == nil:
	case psk:
		problem = "DTLS uses either certificates or pre-shared keys: set tls or psk, not both"
	case len(files.Certificates) == 0:
		problem = "DTLS needs a certificate"
	case files.MinVersion > tls.VersionTLS12:
		problem = "the minimum TLS version is 1.3, but only DTLS 1.2 is supported"
	case len(certificateSuites(files.CipherSuites)) == 0:
		problem = "DTLS supports none of the configured cipher suites: add one with ECDHE and GCM or ChaCha20"
	}
	if problem != "" {
		return fmt.Errorf("%w: listener %s: %s", transport.ErrConfig, base.Config().Name, problem)
	}
	return nil
}

// proof is what the peer has proven in its handshake. An association can outlive it by days, so the table
// checks it again.
type proof struct {
	Identity
	key    []byte
	serial uint64
	// verifiedWith is the last set of CAs that has accepted the certificate. Only the goroutine of the
	// association uses it.
	verifiedWith *x509.CertPool
}

// name returns the user for the log.
func (p *proof) name() string { return fmt.Sprintf("%.256s", cmp.Or(p.PSKIdentity, p.CertifiedName)) }

// sameUser reports whether two handshakes have named the same user. A key that only opens the port names none.
func (t *table) sameUser(a, b *proof) bool {
	if t.base.Config().PSK == transport.PSKUser {
		return a.PSKIdentity == b.PSKIdentity
	}
	return a.CertifiedName != "" && a.CertifiedName == b.CertifiedName
}

// checkKey returns an error if the key of a handshake would no longer be accepted.
func (t *table) checkKey(p *proof) error {
	if p.key == nil {
		return nil
	}
	if now, ok := t.keys(p.PSKIdentity); !ok || now.Serial != p.serial || subtle.ConstantTimeCompare(now.Key, p.key) != 1 {
		return errKeyChanged
	}
	return nil
}

// checkCertificate returns an error if the client certificate of a handshake would no longer be accepted.
func (t *table) checkCertificate(p *proof) error {
	if len(p.Chains) == 0 {
		return nil
	}
	chain, now := p.Chains[0], time.Now()
	expired := slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return now.After(c.NotAfter) })
	if roots := t.base.TLS().ClientCAs; expired || roots != p.verifiedWith {
		options := x509.VerifyOptions{
			Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		}
		for _, c := range chain[1:] {
			options.Intermediates.AddCert(c)
		}
		if _, err := chain[0].Verify(options); err != nil {
			return fmt.Errorf("verify the client certificate: %w", err)
		}
		p.verifiedWith = roots
	}
	return t.base.CheckRevoked(p.Chains)
}

// silence gives every dtls.Conn the same disabled logger. The default factory allocates five loggers for each,
// and writes to standard error.
type silence struct{ logger logging.LeveledLogger }

func newSilence() silence {
	return silence{logging.NewDefaultLeveledLoggerForScope("dtls", logging.LogLevelDisabled, io.Discard)}
}

func (s silence) NewLogger(string) logging.LeveledLogger { return s.logger }
