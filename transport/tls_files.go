package transport

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"
)

// ClientAuth says whether clients show a certificate.
type ClientAuth byte

// The ways.
const (
	// ClientAuthNone does not ask for one. It is the default.
	ClientAuthNone ClientAuth = 0
	// ClientAuthRequest asks for one, and verifies it if there is one.
	ClientAuthRequest ClientAuth = 1
	// ClientAuthRequire lets nobody in without one.
	ClientAuthRequire ClientAuth = 2
)

// ParseClientAuth returns the way that is written "none", "request" or
// "require". Nothing written is none.
func ParseClientAuth(s string) (ClientAuth, error) {
	switch s {
	case "", "none":
		return ClientAuthNone, nil
	case "request":
		return ClientAuthRequest, nil
	case "require":
		return ClientAuthRequire, nil
	}
	return 0, fmt.Errorf("%w: unknown client_auth %q: use none, request or require", ErrConfig, s)
}

// ParseCipherSuites returns the ids of TLS 1.2 cipher suites by their IANA names. It accepts RSA key exchange
// and CBC, which old modems need, but neither RC4 nor 3DES.
func ParseCipherSuites(names []string) (ids []uint16, err error) {
	known := slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites())
	for _, name := range names {
		i := slices.IndexFunc(known, func(s *tls.CipherSuite) bool { return s.Name == name })
		switch {
		case i < 0:
			return nil, fmt.Errorf("%q is not supported: use IANA names such as TLS_RSA_WITH_AES_128_CBC_SHA256", name)
		case strings.Contains(name, "_RC4_"), strings.Contains(name, "_3DES_"):
			return nil, fmt.Errorf("%s uses a broken cipher: choose a suite with AES or ChaCha20", name)
		case !slices.Contains(known[i].SupportedVersions, tls.VersionTLS12):
			return nil, fmt.Errorf("%s belongs to TLS 1.3, whose suites are always enabled: remove it", name)
		}
		ids = append(ids, known[i].ID)
	}
	return ids, nil
}

// The protocols that clients ask for in TLS (ALPN).
const (
	alpnMQTT = "mqtt"
	alpnV5   = "mqttv5" // of rmqtt's QUIC clients
	alpnAWS  = "x-amzn-mqtt-ca"
	alpnHTTP = "http/1.1" // of WebSocket clients
)

// TLSFiles is the TLS of a client port, from files in PEM form. They are read
// again when they change: new connections get the new certificate, connections
// that exist go on. While a new set of files is broken, the old one stays.
type TLSFiles struct {
	// Cert and Key are the certificate, with its intermediates, and its key.
	Cert, Key string
	// ClientCA signs the certificates of clients. It goes with ClientAuth other
	// than ClientAuthNone.
	ClientCA string
	// ClientAuth says whether clients show a certificate.
	ClientAuth ClientAuth
	// CRL has the revocation lists of the authorities in ClientCA, or is "". A connection ends when a new
	// list revokes its certificate.
	CRL string
	// Identity is the part of a client's certificate that names its user.
	Identity Identity
	// MinVersion is tls.VersionTLS12 (the default) or tls.VersionTLS13.
	MinVersion uint16
	// CipherSuites are those of TLS 1.2: see ParseCipherSuites. Default: those of crypto/tls.
	CipherSuites []uint16
	// ALPN are the protocols to agree on with clients that ask. Default "mqtt"
	// and "x-amzn-mqtt-ca"; "http/1.1" is always added, for WebSocket. A client
	// that asks for others only is refused. With QUIC the default is "mqtt" and "mqttv5", and nothing is added.
	ALPN []string
	// Interval is how often the files are looked at. Default 10 s.
	Interval time.Duration

	udp bool // the port has no WebSocket
}

func (f *TLSFiles) prepare() error {
	switch {
	case f.Cert == "" || f.Key == "":
		return fmt.Errorf("%w: TLS needs a certificate and its key", ErrConfig)
	case f.ClientAuth > ClientAuthRequire:
		return fmt.Errorf("%w: unknown client auth mode %d", ErrConfig, f.ClientAuth)
	case f.ClientAuth != ClientAuthNone && f.ClientCA == "":
		return fmt.Errorf("%w: client certificates need a client CA", ErrConfig)
	case f.ClientAuth == ClientAuthNone && f.ClientCA != "": // who names a CA expects it to be asked
		return fmt.Errorf("%w: a client CA is set, but client certificates are not requested", ErrConfig)
	case f.MinVersion != 0 && f.MinVersion != tls.VersionTLS12 && f.MinVersion != tls.VersionTLS13:
		return fmt.Errorf("%w: unsupported minimum TLS version %#x: use 1.2 or 1.3", ErrConfig, f.MinVersion)
	}
	f.MinVersion = max(f.MinVersion, tls.VersionTLS12)
	if len(f.ALPN) == 0 && !f.udp {
		f.ALPN = []string{alpnMQTT, alpnAWS}
	}
	f.Interval = orDefault(f.Interval, lookEvery)
	return nil
}
