package transport

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"
)

const (
	// refusalAgain is how long a client with a wrong configuration is not named again: it dials every few
	// seconds.
	refusalAgain = time.Minute
	// refusalsMax bounds the lines in that time.
	refusalsMax = 100
)

// refusals tells operators why a client does not get in: once a minute for each address and cause. The client
// itself often says no more than that the connection was lost.
type refusals struct {
	lg *zap.Logger

	mu sync.Mutex
	// Below mu:
	began time.Time // of the minute that seen is of
	seen  map[string]struct{}
}

// log writes the line, unless it was there. cause may be nil.
func (r *refusals) log(t *tracked, reason, why string, cause error) {
	r.logPeer(t.peer(), reason, why, cause)
}

func (r *refusals) logPeer(peer net.Addr, reason, why string, cause error) {
	host, _, err := net.SplitHostPort(peer.String())
	if err != nil {
		host = peer.String()
	}
	if r.first(host + " " + why) {
		r.lg.Info("client refused: "+why, zap.String("event", "client.rejected"), zap.Stringer("peer", peer),
			zap.String("reason", reason), zap.Error(cause))
	}
}

func (r *refusals) first(key string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := time.Now(); now.Sub(r.began) >= refusalAgain {
		r.began, r.seen = now, make(map[string]struct{})
	}
	if _, there := r.seen[key]; there || len(r.seen) == refusalsMax {
		return false
	}
	r.seen[key] = struct{}{}
	return true
}

// turnedAway reports who was refused before there was a request to answer. Who only looks whether the port is
// there, as load balancers do, is no news.
func (r *refusals) turnedAway(t *tracked, reason string, cause error) {
	if why := whyRefused(t, reason, cause); why != "" {
		r.log(t, reason, why, cause)
	}
}

func whyRefused(t *tracked, reason string, cause error) string {
	switch reason {
	case reasonUnexpectedTLS:
		return "it uses TLS on a plaintext port"
	case reasonNotTLS:
		return "it uses plaintext on a TLS port"
	case reasonPreamble:
		return "a cluster node dialed this client port: nodes must use cluster_addr"
	case reasonProxyHeader:
		return "a trusted proxy sent no valid PROXY header: enable the PROXY protocol on the proxy, or set proxy_protocol to off"
	case reasonProxyStranger:
		return "a PROXY header came from an address that is not a trusted proxy of this port"
	case reasonTLS:
		return whyNoTLS(t.received.Load() > 0, cause)
	}
	return ""
}

// whyNoTLS says whose certificate it was that did not please. crypto/tls has no names for what the other side
// reports.
func whyNoTLS(spoke bool, err error) string {
	var chain *tls.CertificateVerificationError
	text := err.Error()
	switch {
	case errors.As(err, &chain):
		return "its certificate is invalid, or is not signed by a CA in client_ca"
	case strings.Contains(text, "didn't provide a certificate"):
		return "it sent no certificate, but this port requires one"
	case strings.Contains(text, "remote error: ") && strings.Contains(text, "certificate"),
		strings.Contains(text, "bad record MAC"): // OpenSSL complains of a certificate in clear, where TLS 1.3 is encrypted already
		return "it does not trust the certificate of this port: the client needs the issuing CA, and the certificate must include the host name that it dials"
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		if !spoke {
			return ""
		}
		return "it closed the connection during the TLS handshake, often because it does not trust the certificate of this port"
	}
	return "the TLS handshake failed"
}
