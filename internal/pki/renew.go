package pki

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/pemfile"
	"github.com/flotilla-mqtt/flotilla/internal/pki/ca"
)

// Renew issues the node certificate and the server certificate again if they are due, and reports whether it has
// replaced a file. names are the host names and IP addresses of the server certificate.
func (d Dir) Renew(names []string, validity time.Duration) (bool, error) {
	node, nodeErr := d.renewNode(validity)
	server, serverErr := d.renewServer(names, validity)
	return node || server, errors.Join(nodeErr, serverErr)
}

// due reports whether a certificate is in its last third, or is not what its CA would issue now.
func (d Dir) due(certFile, keyFile string, issuer *x509.Certificate, validity time.Duration) (*x509.Certificate, bool) {
	pair, err := pemfile.ReadPair(d.Path(certFile), d.Path(keyFile))
	if err != nil {
		return nil, true
	}
	cert, left := pair.Leaf, time.Until(pair.Leaf.NotAfter)
	ending := left < validity/3 && cert.NotAfter.Before(issuer.NotAfter)
	return cert, ending || left > validity+MaxSkew || time.Now().Before(cert.NotBefore) || cert.CheckSignatureFrom(issuer) != nil
}

func (d Dir) renewNode(validity time.Duration) (bool, error) {
	issuer, err := pemfile.ReadPair(d.Path(ca.CertFile), d.Path(ca.KeyFile))
	if err != nil {
		return false, err
	}
	if _, due := d.due(ca.NodeCertFile, ca.NodeKeyFile, issuer.Leaf, validity); !due {
		return false, nil
	}
	id, err := d.Identity()
	if err != nil {
		return false, err
	}
	authority, err := ca.Open(string(d))
	if err != nil {
		return false, err
	}
	request, err := d.request(ca.NodeKeyFile, id.NodeID)
	if err != nil {
		return false, err
	}
	issued, err := authority.Sign(id.NodeID, request, validity)
	if err != nil {
		return false, err
	}
	return true, d.write(file{ca.NodeCertFile, issued.Cert})
}

func (d Dir) renewServer(names []string, validity time.Duration) (bool, error) {
	issuer, err := pemfile.ReadPair(d.Path(ServerCAFile), d.Path(ServerCAKeyFile))
	if err != nil {
		return false, err
	}
	now := time.Now()
	want := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Flotilla node"},
		NotBefore: now.Add(-MaxSkew), NotAfter: now.Add(min(validity, issuer.Leaf.NotAfter.Sub(now))),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if ip := net.ParseIP(name); ip != nil {
			want.IPAddresses = append(want.IPAddresses, ip)
		} else {
			want.DNSNames = append(want.DNSNames, name)
		}
	}
	have, due := d.due(ServerCertFile, ServerKeyFile, issuer.Leaf, validity)
	if !due && slices.Equal(have.DNSNames, want.DNSNames) && slices.EqualFunc(have.IPAddresses, want.IPAddresses, net.IP.Equal) {
		return false, nil
	}
	if !want.NotAfter.After(now) {
		return false, fmt.Errorf("%s has expired", d.Path(ServerCAFile))
	}
	key, err := d.key(ServerKeyFile)
	if err != nil {
		return false, err
	}
	der, err := x509.CreateCertificate(rand.Reader, want, issuer.Leaf, key.Public(), issuer.PrivateKey)
	if err != nil {
		return false, fmt.Errorf("sign the server certificate: %w", err)
	}
	return true, d.write(file{ServerCertFile, encode("CERTIFICATE", der)})
}
