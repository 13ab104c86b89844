package harness

import (
	"crypto/tls"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

// SelfSigned returns the TLS configurations of a server on 127.0.0.1 and of a client that trusts it. The
// certificate is also valid at the time of testing/synctest.
func SelfSigned() (server, client *tls.Config, err error) {
	template := testkit.Localhost()
	template.NotBefore, template.NotAfter = time.Unix(0, 0), time.Now().AddDate(1, 0, 0)
	cert, err := testkit.NewCert(template, nil, nil)
	if err != nil {
		return nil, nil, err
	}
	server = &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{cert.TLS()}}
	client = &tls.Config{MinVersion: tls.VersionTLS13, ServerName: "localhost", RootCAs: cert.Pool()}
	return server, client, nil
}
