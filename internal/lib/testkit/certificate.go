package testkit

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"testing"
	"time"
)

// Cert is a certificate with its private key.
type Cert struct {
	Leaf *x509.Certificate
	Key  crypto.Signer
}

// CA returns the template of an authority that signs certificates and revocation lists.
func CA(name string) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
}

// Localhost returns the template of a certificate for localhost and 127.0.0.1.
func Localhost() *x509.Certificate {
	return &x509.Certificate{DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
}

// NewCert makes a certificate that issuer signs, or a self-signed one if issuer is nil. A nil key stands for a
// new P-256 key. Unless the template says otherwise, the serial number is random, and the certificate is valid
// from an hour ago until a day from now. The template is not changed.
func NewCert(template *x509.Certificate, issuer *Cert, key crypto.Signer) (*Cert, error) {
	if key == nil {
		var err error
		if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
			return nil, fmt.Errorf("generate a key: %w", err)
		}
	}
	filled := *template
	filled.NotBefore = cmp.Or(filled.NotBefore, time.Now().Add(-time.Hour))
	filled.NotAfter = cmp.Or(filled.NotAfter, time.Now().Add(24*time.Hour))
	issuer = cmp.Or(issuer, &Cert{Leaf: &filled, Key: key})
	der, err := x509.CreateCertificate(rand.Reader, &filled, issuer.Leaf, key.Public(), issuer.Key)
	if err != nil {
		return nil, fmt.Errorf("create a certificate: %w", err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("parse the certificate: %w", err)
	}
	return &Cert{Leaf: leaf, Key: key}, nil
}

// Issue is NewCert with a new key. An error fails the test.
func Issue(tb testing.TB, template *x509.Certificate, issuer *Cert) *Cert {
	tb.Helper()
	return IssueForKey(tb, template, issuer, nil)
}

// IssueForKey is Issue for an existing key, as in a renewal.
func IssueForKey(tb testing.TB, template *x509.Certificate, issuer *Cert, key crypto.Signer) *Cert {
	tb.Helper()
	c, err := NewCert(template, issuer, key)
	if err != nil {
		tb.Fatal(err)
	}
	return c
}

// TLS returns the certificate and its key for a tls.Config.
func (c *Cert) TLS() tls.Certificate {
	return tls.Certificate{Certificate: [][]byte{c.Leaf.Raw}, PrivateKey: c.Key, Leaf: c.Leaf}
}

// Pool returns a pool that trusts only this certificate.
func (c *Cert) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(c.Leaf)
	return pool
}

// PEM returns the certificate without its key.
func (c *Cert) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Leaf.Raw})
}

// Write stores the key, unless keyFile is empty, and then the certificate as PEM files.
func (c *Cert) Write(tb testing.TB, certFile, keyFile string) {
	tb.Helper()
	if keyFile != "" {
		der, err := x509.MarshalPKCS8PrivateKey(c.Key)
		if err == nil {
			err = os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600)
		}
		if err != nil {
			tb.Fatal(err)
		}
	}
	if err := os.WriteFile(certFile, c.PEM(), 0o600); err != nil {
		tb.Fatal(err)
	}
}
