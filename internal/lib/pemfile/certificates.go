package pemfile

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

// Most is how many bytes a file may have: some times the size of the list of public authorities.
const Most = 1 << 20

// ReadPool reads a file with the certificates of authorities. Errors name the file.
func ReadPool(path string) (*x509.CertPool, error) {
	saved, err := textfile.Bytes(path, Most)
	if err != nil {
		return nil, err
	}
	all, err := Certificates(saved)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return PoolOf(all), nil
}

// PoolOf puts certificates into a pool.
func PoolOf(all []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range all {
		pool.AddCert(c)
	}
	return pool
}

// ReadPair reads a certificate with its chain, and its key. Errors name the file.
func ReadPair(certPath, keyPath string) (tls.Certificate, error) {
	cert, err := textfile.Bytes(certPath, Most)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.Bytes(keyPath, Most)
	if err != nil {
		return tls.Certificate{}, err
	}
	return Pair(certPath, cert, keyPath, key)
}

// Certificates returns all certificates of a file, in its order. There is one at least.
func Certificates(saved []byte) ([]*x509.Certificate, error) {
	if binary(saved) {
		all, err := x509.ParseCertificates(saved)
		if err != nil {
			return nil, fmt.Errorf("%w: it is binary, but not a DER certificate (%w). Convert it to PEM with openssl pkcs12 or openssl pkcs7", ErrDamaged, err)
		}
		return all, nil
	}
	blocks, err := Blocks(saved)
	if err != nil {
		return nil, err
	}
	var all []*x509.Certificate
	for _, b := range blocks {
		switch b.Type {
		case "CERTIFICATE", "X509 CERTIFICATE":
			c, err := x509.ParseCertificate(b.Bytes)
			if err != nil {
				return nil, fmt.Errorf("line %d: %w: the certificate that begins on this line: %w", b.Line, ErrDamaged, err)
			}
			all = append(all, c)
		case "TRUSTED CERTIFICATE":
			return nil, fmt.Errorf("line %d: %w: TRUSTED CERTIFICATE is an OpenSSL-specific format. Convert it with openssl x509 -in FILE", b.Line, ErrDamaged)
		case "PKCS7", "CMS":
			return nil, fmt.Errorf("line %d: %w: extract the certificates from the %s with openssl pkcs7 -print_certs -in FILE", b.Line, ErrDamaged, b.Type)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%w: no certificate", ErrNone)
	}
	return all, nil
}

// binary tells DER from text: it begins with a sequence of more than 127 bytes.
func binary(saved []byte) bool { return len(saved) > 1 && saved[0] == 0x30 && saved[1] > 0x80 }

// Pair makes the certificate that a port serves from the contents of two files. The one that fits the key
// comes first, then the chain of its issuers, then the rest.
func Pair(certPath string, cert []byte, keyPath string, key []byte) (tls.Certificate, error) {
	all, err := Certificates(cert)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%s: %w", certPath, err)
	}
	keys, err := privateKeys(key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%s: %w", keyPath, err)
	}
	leaf, k := match(all, keys)
	if leaf == nil {
		return tls.Certificate{}, fmt.Errorf("%s: %w", keyPath, fmt.Errorf("the key does not match any certificate in %s", certPath))
	}
	pair := tls.Certificate{Leaf: leaf, PrivateKey: k}
	for _, c := range chain(leaf, all) {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair, nil
}

// match finds a certificate and its key. A file may hold the old and the new one of the same key: the one
// that holds longer counts, unless it has not begun.
func match(all []*x509.Certificate, keys []crypto.Signer) (leaf *x509.Certificate, key crypto.Signer) {
	now := time.Now()
	for _, k := range keys {
		public, ok := k.Public().(interface{ Equal(crypto.PublicKey) bool })
		for _, c := range all {
			if !ok || !public.Equal(c.PublicKey) {
				continue
			}
			if leaf == nil || better(c, leaf, now) {
				leaf, key = c, k
			}
		}
	}
	return leaf, key
}

// better reports whether a is to be preferred to b, which is for the same.
func better(a, b *x509.Certificate, now time.Time) bool {
	if begun := !now.Before(a.NotBefore); begun != !now.Before(b.NotBefore) {
		return begun
	}
	return a.NotAfter.After(b.NotAfter)
}

// chain puts certificates into the order in which TLS wants them: each is followed by the one that has signed
// it.
func chain(leaf *x509.Certificate, all []*x509.Certificate) []*x509.Certificate {
	now := time.Now()
	rest := slices.DeleteFunc(slices.Clone(all), func(c *x509.Certificate) bool { return c.Equal(leaf) })
	out := []*x509.Certificate{leaf}
	for c := leaf; c != nil && !bytes.Equal(c.RawIssuer, c.RawSubject); {
		var next *x509.Certificate
		for _, r := range rest {
			if signedBy(c, r) && (next == nil || better(r, next, now)) {
				next = r
			}
		}
		if next != nil {
			out = append(out, next)
			rest = slices.DeleteFunc(rest, next.Equal)
		}
		c = next
	}
	return append(out, rest...)
}

// signedBy tells by the names whether ca may have signed c.
func signedBy(c, ca *x509.Certificate) bool {
	return bytes.Equal(c.RawIssuer, ca.RawSubject) &&
		(len(c.AuthorityKeyId) == 0 || len(ca.SubjectKeyId) == 0 || bytes.Equal(c.AuthorityKeyId, ca.SubjectKeyId))
}

// privateKeys returns the keys of a file. There is one at least.
func privateKeys(saved []byte) ([]crypto.Signer, error) {
	if binary(saved) {
		k, err := parseKey(saved)
		if err != nil {
			return nil, err
		}
		return []crypto.Signer{k}, nil
	}
	blocks, err := Blocks(saved)
	if err != nil {
		return nil, err
	}
	var all []crypto.Signer
	for _, b := range blocks {
		if !strings.HasSuffix(b.Type, "PRIVATE KEY") {
			continue
		}
		if b.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(b.Headers["Proc-Type"], "ENCRYPTED") {
			return nil, fmt.Errorf("line %d: %w: the key has a passphrase. Remove it with openssl pkey -in FILE -out NEW", b.Line, ErrDamaged)
		}
		k, err := parseKey(b.Bytes)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", b.Line, err)
		}
		all = append(all, k)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%w: no private key", ErrNone)
	}
	return all, nil
}

// parseKey reads a key in one of the forms that are in use.
func parseKey(der []byte) (crypto.Signer, error) {
	if k, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return k, nil
	}
	if k, err := x509.ParseECPrivateKey(der); err == nil {
		return k, nil
	}
	k, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("%w: the private key: %w", ErrDamaged, err)
	}
	s, ok := k.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, errors.New("the private key cannot sign"))
	}
	return s, nil
}
