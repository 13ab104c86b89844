package outbound

import "testing"

func TestLinkLocalTargetsAreRefused(t *testing.T) {
	for addr, ok := range map[string]bool{
		"127.0.0.1:80": true, "169.254.1.1:80": false, "[::ffff:169.254.1.1]:80": false, "[fe80::1%lo]:80": false,
	} {
		if err := checkTarget(addr); (err == nil) != ok {
			t.Errorf("%s: %v", addr, err)
		}
	}
}

func TestPlaintextIsForLoopbackOnly(t *testing.T) {
	for address, want := range map[string]bool{
		"https://idp.test/t": true, "http://127.0.0.1:1/t": true, "http://[::1]/t": true, "http://localhost/t": true,
		"http://idp.test/t": false, "http://localhost.idp.test": false, "http://localhost@idp.test": false, "ftp://localhost": false, "": false,
	} {
		if Private(address) != want {
			t.Errorf("%q: want %t", address, want)
		}
	}
}
