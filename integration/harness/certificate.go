package harness

import (
	"crypto/x509"
	"math/big"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

// WriteCertificate makes an authority and a certificate of 127.0.0.1 that it signed.
func WriteCertificate(t *testing.T, caFile, certFile, keyFile string) *x509.Certificate {
	t.Helper()
	ca := testkit.Issue(t, testkit.CA("client checks"), nil)
	ca.Write(t, caFile, "")
	server := testkit.Localhost()
	server.SerialNumber, server.Subject.CommonName = big.NewInt(2), "localhost"
	server.KeyUsage, server.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	testkit.Issue(t, server, ca).Write(t, certFile, keyFile)
	return ca.Leaf
}
