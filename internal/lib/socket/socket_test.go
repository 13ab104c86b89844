package socket

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

func pair(t *testing.T) (a, b *Conn) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dialled, err := net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := l.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = dialled.Close(), accepted.Close() })
	return Of(dialled), Of(accepted)
}

// A write that runs into its deadline says exactly how much has left, so its caller can go on from there.
func TestAFullSocketLosesNoByte(t *testing.T) {
	a, b := pair(t)
	var sent []byte
	var err error
	for chunk := make([]byte, 50_001); err == nil; {
		_, _ = rand.Read(chunk)
		_ = a.SetWriteDeadline(time.Now().Add(50 * time.Millisecond))
		var n int
		n, err = a.Write(chunk)
		sent = append(sent, chunk[:n]...)
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) || !os.IsTimeout(err) {
		t.Fatal(err)
	}
	_ = a.CloseWrite()
	got := sha256.New()
	if _, err := io.Copy(got, struct{ io.Reader }{b}); err != nil || [32]byte(got.Sum(nil)) != sha256.Sum256(sent) {
		t.Errorf("the %d bytes did not arrive as they were sent: %v", len(sent), err)
	}
}

func TestErrorsAreThoseOfPackageNet(t *testing.T) {
	a, b := pair(t)
	read := func(want error) {
		t.Helper()
		if _, err := a.Read(make([]byte, 1)); !errors.Is(err, want) || !strings.HasPrefix(err.Error(), "read tcp ") {
			t.Errorf("%v, want %v", err, want)
		}
	}
	_ = a.SetReadDeadline(time.Now().Add(time.Millisecond))
	read(os.ErrDeadlineExceeded)
	_, _, _ = a.SetReadDeadline(time.Time{}), b.SetLinger(0), b.Close()
	read(syscall.ECONNRESET)
	if _, err := a.Write([]byte{1}); !errors.Is(err, syscall.EPIPE) {
		t.Error(err)
	}
	_ = a.Close()
	read(net.ErrClosed)
}
