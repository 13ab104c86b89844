package transport

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

func TestChainLastsAsLongAsItsBestCA(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	until := func(name string, year int) *x509.Certificate {
		return testkit.IssueForKey(t, &x509.Certificate{
			Subject: pkix.Name{CommonName: name}, IsCA: name != "node", BasicConstraintsValid: true,
			NotBefore: time.Unix(0, 0), NotAfter: time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC),
		}, &testkit.Cert{Leaf: testkit.CA("ca"), Key: key}, key).Leaf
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
