package testkit

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, last := range map[string]error{"waited 1s for x: EOF": io.EOF, "waiting for x: EOF": Never(io.EOF)} {
			err := Poll(t.Context(), time.Second, time.Millisecond, "x", func(context.Context) error { return last })
			if !errors.Is(err, io.EOF) || err.Error() != want {
				t.Errorf("got %v, want %s", err, want)
			}
		}
		t.Cleanup(func() {
			calls := 0
			Eventually(t, time.Second, "the third call", func() error { calls++; return True(calls >= 3) })
			if calls != 3 {
				t.Errorf("%d calls, want 3", calls)
			}
		})
	})
}

func TestCertificateVerifiesAgainstRenewedCA(t *testing.T) {
	ca, file := Issue(t, CA("ca"), nil), filepath.Join(t.TempDir(), "server")
	Issue(t, Localhost(), ca).Write(t, file, file+".key")
	pair, err := tls.LoadX509KeyPair(file, file+".key")
	if err != nil {
		t.Fatal(err)
	}
	roots := IssueForKey(t, CA("ca"), nil, ca.Key).Pool()
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: "127.0.0.1"}); err != nil {
		t.Error(err)
	}
}
