package outbound

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// setProxy also hides the variables of the machine that runs the test.
func setProxy(t *testing.T, proxy, except string) {
	for name, value := range map[string]string{"HTTPS_PROXY": proxy, "NO_PROXY": except, "https_proxy": "", "no_proxy": ""} {
		t.Setenv(name, value)
	}
}

func proxyFor(t *testing.T, address string) (string, error) {
	var transport http.Transport
	Proxied(&transport)
	u, err := transport.Proxy(httptest.NewRequestWithContext(t.Context(), http.MethodGet, address, nil))
	if u == nil {
		return "", err
	}
	return u.String(), err
}

func TestProxyOfARequest(t *testing.T) {
	for _, c := range []struct{ proxy, except, address, want string }{
		{"", "", "https://idp.test", ""},
		{"proxy.test:3128", "", "https://idp.test", "http://proxy.test:3128"},
		{"http://node:a%23b@proxy.test/", "other.test", "https://idp.test", "http://node:a%23b@proxy.test/"},
		{"proxy.test:3128", "other.test,idp.test", "https://keys.idp.test", ""},
		{"proxy.test:3128", "", "http://127.0.0.1:8080", ""},
		{"not valid", "idp.test", "https://idp.test", ""},
	} {
		setProxy(t, c.proxy, c.except)
		if got, err := proxyFor(t, c.address); got != c.want || err != nil {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestMalformedProxyIsNeitherBypassedNorShown(t *testing.T) {
	for _, value := range []string{
		"http://node:secret%zz@proxy.test", "http://node:a@secret#x@proxy.test", "http://node:a@secret?x@proxy.test",
		"node:a@secret/x@proxy.test", "http://proxy.test:31x8", "http://proxy.test:3128 ", "htp://proxy.test", "http://",
	} {
		setProxy(t, value, "")
		if got, err := proxyFor(t, "https://idp.test"); got != "" || !errors.Is(err, errProxyURL) {
			t.Errorf("%q: got %q, %v", value, got, err)
		}
	}
}

func TestErrorNamesTheProxy(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	defer proxy.Close()
	address := proxy.Listener.Addr().String()
	setProxy(t, "node:secret@"+address, "")
	resp, err := Proxied(&http.Transport{}).RoundTrip(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://idp.test", nil))
	if err == nil {
		_ = resp.Body.Close()
		t.Fatal("the request has passed a proxy that refuses it")
	}
	if got := err.Error(); !strings.Contains(got, "proxy "+address) || strings.Contains(got, "secret") {
		t.Errorf("got %q, want the proxy's address without its password", got)
	}
}
