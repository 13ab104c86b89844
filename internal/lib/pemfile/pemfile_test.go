package pemfile

import (
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

// signer is a certificate with its key.
type signer struct {
	cert *x509.Certificate
	key  crypto.Signer
}

// sign makes a certificate that ends at a time from now. Without a parent it signs itself, with a key it is a
// renewal.
func (parent *signer) sign(t *testing.T, name string, ends time.Duration, key crypto.Signer) *signer {
	t.Helper()
	tmpl := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-48 * time.Hour), NotAfter: time.Now().Add(ends),
	}
	var issuer *testkit.Cert
	if parent != nil {
		issuer = &testkit.Cert{Leaf: parent.cert, Key: parent.key}
	}
	c := testkit.IssueForKey(t, tmpl, issuer, key)
	return &signer{c.Leaf, c.Key}
}

func (s *signer) pem() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.cert.Raw}))
}

func (s *signer) keyPEM(t *testing.T) string {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(s.key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

func names(all []*x509.Certificate) string {
	var s []string
	for _, c := range all {
		s = append(s, c.Subject.CommonName)
	}
	return strings.Join(s, " ")
}

func TestCertificatesReadsEveryPart(t *testing.T) {
	var none *signer
	a, b := none.sign(t, "a", time.Hour, nil).pem(), none.sign(t, "b", time.Hour, nil)
	glued := strings.TrimSpace(a) + b.pem()
	for name, saved := range map[string]string{
		"plain":              a + b.pem(),
		"BOM":                "\uFEFF" + a + "\uFEFF" + b.pem(),
		"CRLF":               strings.ReplaceAll(a+b.pem(), "\n", "\r\n"),
		"CR":                 strings.ReplaceAll(a+b.pem(), "\n", "\r"),
		"no line end":        glued,
		"a comment joined":   a + "# the next one" + b.pem(),
		"blanks":             strings.ReplaceAll(a+b.pem(), "\n", " \u00A0\n\t "),
		"one line":           strings.ReplaceAll(a+b.pem(), "\n", " "),
		"from a variable":    strings.ReplaceAll(a+b.pem(), "\n", `\n`),
		"text between":       "subject=/CN=M\xFCller\n" + a + "\n" + b.pem() + "end",
		"one switched off":   a + "# " + strings.ReplaceAll(strings.TrimSpace(a), "\n", "\n# ") + "\n" + b.pem(),
		"with a private key": a + b.keyPEM(t) + b.pem(),
		"binary":             string(b.cert.Raw),
	} {
		want := "a b"
		if name == "binary" {
			want = "b"
		}
		if got, err := Certificates([]byte(saved)); err != nil || names(got) != want {
			t.Errorf("%s: got %q, %v; want %q", name, names(got), err, want)
		}
	}
}

func TestCertificatesRefusesWhatItWouldLeaveOut(t *testing.T) {
	var none *signer
	a := none.sign(t, "a", time.Hour, nil).pem()
	half := a[:len(a)/2] + "\n"
	for name, c := range map[string]struct {
		saved string
		is    error
		text  string
	}{
		"nothing":             {"", ErrNone, "no certificate"},
		"a key alone":         {none.sign(t, "k", time.Hour, nil).keyPEM(t), ErrNone, "no certificate"},
		"cut off":             {a + half, ErrDamaged, "has no END line"},
		"cut off in between":  {half + a, ErrDamaged, "on line 1 has no END line"},
		"begin is lost":       {a + a[strings.IndexByte(a, '\n'):], ErrDamaged, "has no matching BEGIN line"},
		"a letter is lost":    {a + strings.Replace(a, "MII", "MI", 1), ErrDamaged, "corrupt"},
		"a byte is wrong":     {a + strings.Replace(a, "MII", "MIA", 1), ErrDamaged, "the certificate that begins on this line"},
		"dashes of an editor": {a + strings.ReplaceAll(a, "-----", "\u2014\u2014-"), ErrDamaged, "five ASCII hyphens"},
		"of OpenSSL":          {strings.ReplaceAll(a, " CERT", " TRUSTED CERT"), ErrDamaged, "openssl x509"},
		"PKCS 7":              {strings.ReplaceAll(a, "CERTIFICATE", "PKCS7"), ErrDamaged, "openssl pkcs7"},
		"PKCS 12":             {"\x30\x82\x01\x00\x02\x01\x03", ErrDamaged, "openssl pkcs12"},
	} {
		if got, err := Certificates([]byte(c.saved)); !errors.Is(err, c.is) || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: got %q, %v; want %v with %q", name, names(got), err, c.is, c.text)
		}
	}
}

func TestPairServesTheCertificateOfItsKeyAndTheChainInOrder(t *testing.T) {
	var none *signer
	root := none.sign(t, "root", 100*time.Hour, nil)
	middle := root.sign(t, "middle", 50*time.Hour, nil)
	oldMiddle := root.sign(t, "middle", -time.Hour, middle.key)
	leaf := middle.sign(t, "leaf", 10*time.Hour, nil)
	oldLeaf := middle.sign(t, "leaf", -time.Hour, leaf.key)
	key := leaf.keyPEM(t)
	for name, c := range map[string]struct {
		in, want []*signer
	}{
		"in order":               {[]*signer{leaf, middle, root}, []*signer{leaf, middle, root}},
		"backwards":              {[]*signer{root, middle, leaf}, []*signer{leaf, middle, root}},
		"the old ones come last": {[]*signer{oldLeaf, oldMiddle, leaf, middle}, []*signer{leaf, middle, oldLeaf, oldMiddle}},
		"alone":                  {[]*signer{leaf}, []*signer{leaf}},
	} {
		var text string
		for _, s := range c.in {
			text += s.pem()
		}
		got, err := Pair("c.pem", []byte(text), "k.pem", []byte("\uFEFF"+strings.ReplaceAll(key, "\n", "\r\n")))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		same := slices.EqualFunc(got.Certificate, c.want, func(der []byte, s *signer) bool { return string(der) == string(s.cert.Raw) })
		if !same || !got.Leaf.Equal(leaf.cert) {
			t.Errorf("%s: the chain has %d certificates in another order", name, len(got.Certificate))
		}
	}
}

func TestPairNamesTheFileAndTheCause(t *testing.T) {
	var none *signer
	a, b := none.sign(t, "a", time.Hour, nil), none.sign(t, "b", time.Hour, nil)
	locked := strings.ReplaceAll(a.keyPEM(t), "PRIVATE", "ENCRYPTED PRIVATE")
	old := strings.Replace(strings.ReplaceAll(a.keyPEM(t), " PRIVATE", " EC PRIVATE"), "\n", "\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\n", 1)
	for name, c := range map[string][3]string{
		"another key":     {a.pem(), b.keyPEM(t), "k.pem: the key does not match any certificate in c.pem"},
		"the other round": {a.keyPEM(t), a.pem(), "c.pem: " + ErrNone.Error()},
		"no key":          {a.pem(), a.pem(), "k.pem: " + ErrNone.Error()},
		"a passphrase":    {a.pem(), locked, "k.pem: line 1: " + ErrDamaged.Error() + ": the key has a passphrase"},
		"the old way":     {a.pem(), old, "k.pem: line 1: " + ErrDamaged.Error() + ": the key has a passphrase"},
	} {
		if _, err := Pair("c.pem", []byte(c[0]), "k.pem", []byte(c[1])); err == nil || !strings.HasPrefix(err.Error(), c[2]) {
			t.Errorf("%s: got %v, want %q", name, err, c[2])
		}
	}
}
