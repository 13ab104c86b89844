package pemfile

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

// Revocations are the certificate revocation lists of one file. They are immutable.
type Revocations struct {
	issuers map[string]*revokedBy // by the raw name of the authority
}

// revokedBy is the sum of the lists of one authority.
type revokedBy struct {
	serials map[string]bool
	until   time.Time // when the newest list expires; zero for never
	made    time.Time // of the newest list
}

// ReadRevocations reads the lists of a file, which the authorities of another file must have signed.
func ReadRevocations(path, caPath string) (*Revocations, error) {
	saved, err := textfile.Bytes(path, Most)
	if err != nil {
		return nil, err
	}
	ca, err := textfile.Bytes(caPath, Most)
	if err != nil {
		return nil, err
	}
	return ParseRevocations(saved, ca)
}

// ParseRevocations is ReadRevocations for the contents of the files.
func ParseRevocations(saved, ca []byte) (*Revocations, error) {
	authorities, err := Certificates(ca)
	if err != nil {
		return nil, err
	}
	blocks := []Block{{Block: pem.Block{Type: "X509 CRL", Bytes: saved}, Line: 1}}
	if !binary(saved) {
		if blocks, err = Blocks(saved); err != nil {
			return nil, err
		}
	}
	r := &Revocations{issuers: map[string]*revokedBy{}}
	for _, b := range blocks {
		if b.Type != "X509 CRL" {
			continue
		}
		if err := r.add(b.Bytes, authorities); err != nil {
			return nil, fmt.Errorf("line %d: %w", b.Line, err)
		}
	}
	if len(r.issuers) == 0 {
		return nil, fmt.Errorf("%w: no revocation list", ErrNone)
	}
	return r, nil
}

func (r *Revocations) add(der []byte, authorities []*x509.Certificate) error {
	list, err := x509.ParseRevocationList(der)
	if err != nil {
		return fmt.Errorf("%w: %w. A revocation list must be version 2, which openssl ca writes if crlnumber is set", ErrDamaged, err)
	}
	if !slices.ContainsFunc(authorities, func(ca *x509.Certificate) bool {
		return bytes.Equal(ca.RawSubject, list.RawIssuer) && list.CheckSignatureFrom(ca) == nil
	}) {
		return fmt.Errorf("the revocation list of %s is not signed by a client_ca certificate that may sign revocation lists", list.Issuer)
	}
	by := r.issuers[string(list.RawIssuer)]
	if by == nil {
		by = &revokedBy{serials: map[string]bool{}}
		r.issuers[string(list.RawIssuer)] = by
	}
	if !list.ThisUpdate.Before(by.made) {
		by.made, by.until = list.ThisUpdate, list.NextUpdate
	}
	for i := range list.RevokedCertificateEntries {
		by.serials[list.RevokedCertificateEntries[i].SerialNumber.Text(16)] = true
	}
	return nil
}

// Revoked returns an error if a list names any certificate of a client's verified chains.
func (r *Revocations) Revoked(chains [][]*x509.Certificate) error {
	for _, c := range slices.Concat(chains...) {
		if by := r.issuers[string(c.RawIssuer)]; by != nil && by.serials[c.SerialNumber.Text(16)] {
			return fmt.Errorf("the certificate %X of %s is revoked", c.SerialNumber, c.Subject)
		}
	}
	return nil
}

// Check is Revoked for a new connection. That also needs a current list of the authority which has signed the
// client's own certificate. A client without a certificate passes.
func (r *Revocations) Check(chains [][]*x509.Certificate, now time.Time) error {
	if len(chains) == 0 {
		return nil
	}
	leaf := chains[0][0]
	switch by := r.issuers[string(leaf.RawIssuer)]; {
	case by == nil:
		return fmt.Errorf("there is no revocation list for %s", leaf.Issuer)
	case !by.until.IsZero() && now.After(by.until):
		return fmt.Errorf("the revocation list of %s expired at %s", leaf.Issuer, by.until.Format(time.RFC3339))
	}
	return r.Revoked(chains)
}

// ExpireBy reports whether the list of any authority has expired at a time.
func (r *Revocations) ExpireBy(at time.Time) bool {
	first := r.Expiry()
	return !first.IsZero() && at.After(first)
}

// Expiry returns when the first list expires, or the zero time if none does.
func (r *Revocations) Expiry() (first time.Time) {
	for _, by := range r.issuers {
		if !by.until.IsZero() && (first.IsZero() || by.until.Before(first)) {
			first = by.until
		}
	}
	return first
}

// Overdue returns the expiry of a list that should have been replaced by now, or the zero time if there is none.
// That is a valid list in the last twentieth of its validity, because CAs issue lists for hours or for months.
func (r *Revocations) Overdue(now time.Time) (first time.Time) {
	for _, by := range r.issuers {
		left := by.until.Sub(now)
		if left >= 0 && left < by.until.Sub(by.made)/20 && (first.IsZero() || by.until.Before(first)) {
			first = by.until
		}
	}
	return first
}
