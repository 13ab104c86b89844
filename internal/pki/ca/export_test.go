package ca

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
)

// Request makes a key, and the request to sign it.
func Request(nodeID string) (request, key []byte, err error) {
	if err := ValidNode(nodeID); err != nil {
		return nil, nil, err
	}
	k, err := newKey()
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: nodeID}}, k)
	if err != nil {
		return nil, nil, fmt.Errorf("create a signing request: %w", err)
	}
	key, err = keyPEM(k)
	return encode(pemRequest, der), key, err
}
