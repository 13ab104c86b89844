package transport

import (
	"bytes"
	"net"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
)

// sslTLV has the flags of the client, the result of its verification, and more TLVs.
func sslTLV(flags, verify byte, inner ...[]byte) []byte {
	return tlv(proxySSL, string(append([]byte{flags, 0, 0, 0, verify}, bytes.Join(inner, nil)...)))
}

func TestOnlyAVerifiedCertificateIsAProxyIdentity(t *testing.T) {
	version, pump := tlv(0x21, "TLSv1.3"), tlv(proxyCommonName, "pump")
	for name, c := range map[string]struct {
		tlvs []byte
		want string
	}{
		"verified":             {append(tlv(0x02, "host"), sslTLV(7, 0, version, pump)...), "pump"},
		"resumed session":      {sslTLV(5, 0, pump), "pump"},
		"no TLV":               {nil, ""},
		"no certificate":       {sslTLV(1, 0, pump), ""},
		"no TLS":               {sslTLV(6, 0, pump), ""},
		"verification failed":  {sslTLV(7, 21, pump), ""},
		"no name":              {sslTLV(7, 0, version), ""},
		"name outside the TLV": {append(sslTLV(7, 0), pump...), ""},
		"short":                {tlv(proxySSL, "\x07\x00"), bad},
		"truncated name":       {sslTLV(7, 0, pump[:5]), bad},
		"two names":            {sslTLV(7, 0, pump, pump), bad},
		"two SSL TLVs":         {append(sslTLV(1, 0), sslTLV(7, 0, pump)...), bad},
		"NUL in the name":      {sslTLV(7, 0, tlv(proxyCommonName, "pump\x00x")), bad},
	} {
		got, err := proxyIdentity(c.tlvs)
		if err != nil {
			got = bad
		}
		if got != c.want {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestProxyIdentityNeedsItsKey(t *testing.T) {
	for on, want := range map[bool]string{true: "pump", false: ""} {
		synctest.Test(t, func(t *testing.T) {
			p, hub := proxyPort(t, prometheus.NewRegistry(), func(cfg *ClientConfig) { cfg.ProxyIdentity = on })
			conn := dialRaw(t, hub.Node("10.0.0.1"), p.Addr())
			mustWrite(t, conn, proxy2(proxyProxy, proxyTCP4, ends4(), sslTLV(7, 0, tlv(proxyCommonName, "pump")))+"\x10hello")
			s := mustServe(t, p)
			if peer, ok := s.RemoteAddr().(*net.TCPAddr); !ok || peer.String() != "1.2.3.4:1000" || s.ProxyIdentity() != want {
				t.Errorf("proxy_identity %v: %q at %#v", on, s.ProxyIdentity(), s.RemoteAddr())
			}
			_ = conn.Close()
			_ = p.Close()
		})
	}
}
