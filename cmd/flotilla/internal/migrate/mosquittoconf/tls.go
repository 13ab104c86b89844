package mosquittoconf

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/pemfile"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

func (c *converter) resolveTLS(l *listener) {
	l.tls = l.last["certfile"] != nil && l.last["keyfile"] != nil
	if l.tls && c.Version == v16 && cmp.Or(l.last["cafile"], l.last["capath"]) == nil && !l.last["protocol"].is("websockets") {
		l.tls = false
		l.last["certfile"].report(NoEffect, "without cafile or capath, Mosquitto 1.6 does not use TLS, and neither does the result")
	}
	for _, name := range []string{"use_subject_as_username", "use_identity_as_username"} {
		if l.tls && l.last[name].on() {
			l.identity.report(NoEffect, "%s takes precedence", name)
			l.identity = l.last[name]
		}
	}
}

func (c *converter) convertTLS(l *listener) {
	cert, key := l.last["certfile"], l.last["keyfile"]
	if (cert == nil) != (key == nil) {
		cmp.Or(cert, key).report(Invalid, "a listener needs both certfile and keyfile")
	}
	if !l.tls {
		return
	}
	l.out.carry(cert, "tls.cert", c.path(cert.value))
	l.out.carry(key, "tls.key", c.path(key.value))
	if _, err := pemfile.ReadPair(c.path(cert.value), c.path(key.value)); err != nil {
		cert.report(Invalid, "%v", err)
	}
	cas := c.readCAs(l)
	c.completeChain(l, cas)
	if d := l.last["require_certificate"]; d.on() {
		l.out.carry(d, "tls.client_auth", "require")
		switch file, dir := l.last["cafile"], l.last["capath"]; {
		case dir != nil:
			l.out.carry(dir, "tls.client_ca", c.generate(l.name+"-ca.pem", encodeCertificates(cas)))
			file.report(Carried, "combined with capath")
		case file != nil:
			l.out.carry(file, "tls.client_ca", c.path(file.value))
		default:
			d.report(Invalid, "the listener has neither cafile nor capath")
		}
		if ca := withoutRoot(cas); ca != nil {
			cmp.Or(l.last["cafile"], l.last["capath"]).report(Wider, "a node would trust %.200q, but Mosquitto does not, "+
				"because its chain to a root CA is incomplete: remove this certificate, or add its issuers", ca.Subject.String())
		}
		if crl := l.last["crlfile"]; crl != nil {
			l.out.carry(crl, "tls.crl", c.path(crl.value))
		}
	}
	switch d := l.last["tls_version"]; {
	case d.is("tlsv1.3"), d.is("tlsv1.2"):
		l.out.carry(d, "tls.min_version", strings.TrimPrefix(d.value, "tlsv"))
	case d.is("tlsv1.1"), d.is("tlsv1"):
		d.report(NoEquivalent, "clients need TLS 1.2 or 1.3")
	default:
		d.report(Invalid, "the value must be tlsv1.1, tlsv1.2 or tlsv1.3")
	}
	l.convertCiphers()
}

func readCertificates(file string) ([]*x509.Certificate, error) {
	saved, err := textfile.Bytes(file, pemfile.Most)
	if err != nil {
		return nil, err
	}
	return pemfile.Certificates(saved)
}

func encodeCertificates(certs []*x509.Certificate) (text []byte) {
	for _, c := range certs {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return text
}

// readCAs returns the certificates that OpenSSL trusts. In capath, it finds only files that are named by a hash.
func (c *converter) readCAs(l *listener) (cas []*x509.Certificate) {
	read := func(d *Directive, file string) {
		certs, err := readCertificates(file)
		if err != nil {
			d.report(Invalid, "%v", err)
		}
		cas = append(cas, certs...)
	}
	if d := l.last["cafile"]; d != nil {
		read(d, c.path(d.value))
	}
	d := l.last["capath"]
	if d == nil {
		return cas
	}
	entries, err := os.ReadDir(c.path(d.value))
	if err != nil {
		d.report(Invalid, "%v", err)
	}
	hashed := regexp.MustCompile(`^[0-9a-f]{8}\.(r?)[0-9]+$`)
	for _, e := range entries {
		if m := hashed.FindStringSubmatch(e.Name()); m != nil && m[1] == "" {
			read(d, filepath.Join(c.path(d.value), e.Name()))
		} else if m != nil && l.last["crlfile"] != nil {
			d.report(Wider, "a node would not read the CRL %s: move it into crlfile", e.Name())
		}
	}
	return cas
}

// withoutRoot returns a certificate whose issuers do not lead to a self-signed one in the list, or nil. OpenSSL
// trusts only the roots, whereas a node trusts every certificate in tls.client_ca.
func withoutRoot(cas []*x509.Certificate) *x509.Certificate {
	var trusted, rest []*x509.Certificate
	for _, ca := range cas {
		if bytes.Equal(ca.RawSubject, ca.RawIssuer) {
			trusted = append(trusted, ca)
		} else {
			rest = append(rest, ca)
		}
	}
	for len(rest) > 0 {
		i := slices.IndexFunc(rest, func(ca *x509.Certificate) bool { return auth.Covers(trusted, ca) })
		if i < 0 {
			return rest[0]
		}
		trusted = append(trusted, rest[i])
		rest = slices.Delete(rest, i, i+1)
	}
	return nil
}

// completeChain adds the intermediate CAs that OpenSSL takes from cafile if certfile has only one certificate.
// Without them, clients that trust only the root would refuse the node.
func (c *converter) completeChain(l *listener, cas []*x509.Certificate) {
	chain, _ := readCertificates(c.path(l.last["certfile"].value)) // convertTLS reports the error
	if len(chain) != 1 {
		return
	}
	issuesLast := func(ca *x509.Certificate) bool {
		last := chain[len(chain)-1]
		return bytes.Equal(ca.RawSubject, last.RawIssuer) && !bytes.Equal(ca.RawSubject, ca.RawIssuer) &&
			!slices.Contains(chain, ca) && last.CheckSignatureFrom(ca) == nil
	}
	for i := slices.IndexFunc(cas, issuesLast); i >= 0; i = slices.IndexFunc(cas, issuesLast) {
		chain = append(chain, cas[i])
	}
	if len(chain) > 1 {
		d := l.last["certfile"]
		if d.Outcome == Carried {
			d.Notes = nil
		}
		l.out.carry(d, "tls.cert", c.generate(l.name+"-chain.pem", encodeCertificates(chain)))
		d.report(NoEquivalent, "this copy includes the intermediate CAs and is not renewed: point tls.cert to a file with the full chain")
		cmp.Or(l.last["cafile"], l.last["capath"]).report(Carried, "it completes the chain of certfile")
	}
}

func (l *listener) convertCiphers() {
	if d := l.last["ciphers_tls1.3"]; d != nil {
		d.report(NoEffect, "all three cipher suites of TLS 1.3 are always enabled")
		if !listsAll(d.value, "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256") {
			d.report(Wider, "")
		}
	}
	d := l.last["ciphers"]
	if l.last["tls_version"].is("tlsv1.3") {
		d.report(NoEffect, "it applies only to TLS 1.2")
		return
	}
	if d == nil {
		l.head.report(NoEquivalent, "Mosquitto's default ciphers include RSA key exchange and CBC with SHA-256, which old "+
			"modems need: see docs/listeners.md#legacy-cipher-suites-for-old-modems")
		return
	}
	var suites, missing []string
	names := cipherNames()
	for _, name := range splitList(d.value) {
		switch {
		case names[name] != "":
			suites = append(suites, names[name])
		case strings.HasPrefix(name, "TLS_"): // openssl ciphers also prints the suites of TLS 1.3
		case strings.Index(name, "-") > 0 && !strings.ContainsAny(name, "!+@"):
			missing = append(missing, name)
		default:
			d.report(Wider, "only OpenSSL can evaluate %.40q: use the list that openssl ciphers prints for this value", name)
			return
		}
	}
	if suites == nil {
		d.report(Wider, "a node has none of these suites, and would offer its own")
		return
	}
	l.out.carry(d, "tls.cipher_suites", suites)
	if missing != nil {
		d.report(NoEquivalent, "not supported: %s", strings.Join(missing, " "))
	}
}

// cipherNames returns the IANA names of the supported TLS 1.2 suites by their OpenSSL names.
func cipherNames() map[string]string {
	names := map[string]string{}
	for prefix, exchange := range map[string]string{"": "RSA", "ECDHE-RSA-": "ECDHE_RSA", "ECDHE-ECDSA-": "ECDHE_ECDSA"} {
		for suffix, cipher := range map[string]string{
			"AES128-SHA": "AES_128_CBC_SHA", "AES256-SHA": "AES_256_CBC_SHA", "AES128-SHA256": "AES_128_CBC_SHA256",
			"AES128-GCM-SHA256": "AES_128_GCM_SHA256", "AES256-GCM-SHA384": "AES_256_GCM_SHA384",
			"CHACHA20-POLY1305": "CHACHA20_POLY1305_SHA256",
		} {
			names[prefix+suffix] = "TLS_" + exchange + "_WITH_" + cipher
		}
	}
	delete(names, "CHACHA20-POLY1305")
	return names
}
