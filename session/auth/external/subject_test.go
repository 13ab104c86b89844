package external

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/session"
)

func TestSubjectAsInEMQX(t *testing.T) {
	rdn := func(value string, oid ...int) pkix.RelativeDistinguishedNameSET {
		return pkix.RelativeDistinguishedNameSET{{Type: oid, Value: value}}
	}
	const field = "${cert_subject_emqx}"
	a, err := NewAuthorizer(HookConfig{URL: "http://127.0.0.1", Body: map[string]string{"t": "${topic}", "dn": field}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for want, sequence := range map[string]pkix.RDNSequence{
		"": {},
		"EMAILADDRESS=a@example.net,OU=Pumps,OU=Plant,CN=a,DC=net": {
			rdn("net", 0, 9, 2342, 19200300, 100, 1, 25), rdn("a", 2, 5, 4, 3), rdn("Plant", 2, 5, 4, 11),
			rdn("Pumps", 2, 5, 4, 11), rdn("a@example.net", 1, 2, 840, 113549, 1, 9, 1),
		},
		"CN=a+2.5.4.17=1":                 {append(rdn("a", 2, 5, 4, 3), rdn("1", 2, 5, 4, 17)...)},
		`CN=\#a\,O=b #\+\\\C3\BC\7E\0A\ `: {rdn("#a,O=b #+\\ü~\n ", 2, 5, 4, 3)},
	} {
		cert := new(x509.Certificate)
		if cert.RawSubject, err = asn1.Marshal(sequence); err != nil {
			t.Fatal(err)
		}
		cert.Subject.FillFromRDNSequence(&sequence)
		var c session.Credentials
		c.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{cert}}}
		login := loginValues(&c)
		question := questionValues(a.Reduce(authorizer.Client{RawSubject: string(cert.RawSubject)}), authorizer.Question{})
		for _, values := range [][]string{login, question} {
			if got := replacer(values, verbatim).Replace(field); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		if got := replacer(login, verbatim).Replace("${cert_subject}"); got != cert.Subject.String() {
			t.Errorf("${cert_subject} has changed to %s", got)
		}
	}
}
