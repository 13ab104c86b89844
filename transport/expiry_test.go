package transport

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"
)

func TestChainLastsAsLongAsItsBestCA(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	until := func(name string, year int) *x509.Certificate {
		der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
			Subject: pkix.Name{CommonName: name}, IsCA: name != "node", BasicConstraintsValid: true,
			NotBefore: time.Unix(0, 0), NotAfter: time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC),
		}, &x509.Certificate{Subject: pkix.Name{CommonName: "ca"}}, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		c, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	for want, cas := range map[int][]*x509.Certificate{
		2010: {until("ca", 2010), until("unrelated", 2030)},
		2015: {until("ca", 2010), until("ca", 2015)},
		2020: {until("unrelated", 2010), until("ca", 2030)},
	} {
		roots, others := x509.NewCertPool(), []other{}
		for _, c := range cas {
			roots.AddCert(c)
			others = append(others, other{cert: c})
		}
		if got := lastValid(until("node", 2020), roots, others); got.Year() != want {
			t.Errorf("valid until %v, want %d", got, want)
		}
	}
}
