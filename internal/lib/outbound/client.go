package outbound

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"syscall"
	"time"
)

const (
	// dialTimeout ends a dial, which may outlive the request that began it.
	dialTimeout = 5 * time.Second
	// maxConnections bounds the sockets to one service. Further requests wait for one.
	maxConnections = 128
)

// ParseURL checks the address of another system. Its errors do not show the address.
func ParseURL(address string) (*url.URL, error) {
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return nil, errors.New("the URL must begin with https:// or http://")
	case u.User != nil:
		return nil, errors.New("the URL must not contain a user name or password, because it appears in logs and dumps")
	}
	return u, nil
}

// Private reports whether nobody on the network can read or change the requests to a URL and their responses: it uses
// https, or http on loopback.
func Private(address string) bool {
	u, err := url.Parse(address)
	if err != nil {
		return false
	}
	loopback := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	return u.Scheme == "https" || u.Scheme == "http" && loopback
}

// NewClient returns a client for one service. roots sign the service's certificate; nil stands for those of
// the machine.
func NewClient(roots *x509.CertPool) *http.Client {
	dialer := &net.Dialer{
		Timeout: dialTimeout,
		Control: func(_, addr string, _ syscall.RawConn) error { return checkTarget(addr) },
	}
	return &http.Client{
		// A redirect would let the service choose where this node sends passwords or events.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			DialContext: dialer.DialContext, TLSClientConfig: &tls.Config{RootCAs: roots},
			TLSHandshakeTimeout: dialTimeout, IdleConnTimeout: time.Minute, MaxResponseHeaderBytes: 64 << 10,
			MaxConnsPerHost: maxConnections, MaxIdleConnsPerHost: maxConnections,
		},
	}
}

// NewProxiedClient is NewClient with a transport that is Proxied. A proxy resolves the name of the service, so the check
// for link-local addresses then applies only to the proxy.
func NewProxiedClient(roots *x509.CertPool) *http.Client {
	c := NewClient(roots)
	c.Transport = Proxied(c.Transport.(*http.Transport))
	return c
}

// checkTarget refuses link-local addresses, where clouds keep the secrets of a machine.
func checkTarget(addr string) error {
	to, err := netip.ParseAddrPort(addr)
	if err == nil && to.Addr().Unmap().IsLinkLocalUnicast() {
		return errors.New("link-local addresses are not allowed")
	}
	return err
}
