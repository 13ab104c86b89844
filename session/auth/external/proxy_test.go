package external

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

// tunnelsTo is a proxy that requires a login, and connects every CONNECT to one address.
func tunnelsTo(address string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Authorization", r.Header.Get("Proxy-Authorization"))
		if _, password, _ := r.BasicAuth(); r.Method != http.MethodConnect || password != "secret" {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		server := must(net.Dial("tcp", address))
		client, _, _ := http.NewResponseController(w).Hijack()
		_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		var copying sync.WaitGroup
		for from, to := range map[net.Conn]net.Conn{client: server, server: client} {
			copying.Go(func() {
				_, _ = io.Copy(to, from)
				_ = to.Close()
			})
		}
		copying.Wait()
	}
}

func TestNodeReachesItsProviderThroughAProxy(t *testing.T) {
	key, cert := newKey("k1"), testkit.Issue(t, &x509.Certificate{DNSNames: []string{"idp.example", "keys.example"}}, nil)
	routes := http.NewServeMux()
	routes.Handle("idp.example/", says(200, string(must(json.Marshal(Endpoints{Issuer: company, Keys: "https://keys.example/set"})))))
	routes.Handle("keys.example/", publishes(key))
	provider := httptest.NewUnstartedServer(routes)
	provider.TLS = &tls.Config{Certificates: []tls.Certificate{cert.TLS()}}
	provider.StartTLS()
	defer provider.Close()
	proxy := httptest.NewServer(tunnelsTo(provider.Listener.Addr().String()))
	defer proxy.Close()

	for name, c := range map[string]struct {
		password, failure string
		roots             *x509.CertPool
	}{
		"valid":                 {"secret", "", cert.Pool()},
		"wrong password":        {"mistyped", "Proxy Authentication Required", cert.Pool()},
		"untrusted certificate": {"secret", "unknown authority", x509.NewCertPool()},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("HTTPS_PROXY", "http://node:"+c.password+"@"+proxy.Listener.Addr().String())
			for _, inherited := range []string{"https_proxy", "NO_PROXY", "no_proxy"} {
				t.Setenv(inherited, "")
			}
			o := must(NewOIDC(OIDCConfig{Issuer: company, Audience: "ops", Roots: c.roots, Dir: t.TempDir(), MaxLifetime: time.Hour}))
			var running sync.WaitGroup
			running.Go(func() { o.Run(t.Context(), zap.NewNop()) })
			t.Cleanup(running.Wait)
			_, err := o.Verify(t.Context(), operatorToken(key, claims{"exp": time.Now().Add(time.Minute).Unix()}))
			if (err == nil) != (c.failure == "") || err != nil && !strings.Contains(err.Error(), c.failure) {
				t.Errorf("got %v, want %q", err, c.failure)
			}
			if err != nil && strings.Contains(err.Error(), c.password) {
				t.Errorf("the error shows the proxy's password: %v", err)
			}
		})
	}
}
