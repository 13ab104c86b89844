package connecttest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
)

// ClientSecret is the secret that an Issuer accepts.
const ClientSecret = "s3cret"

// Issuer is an OAuth2 token endpoint. Its tokens are t0ken-1, t0ken-2 and so on.
type Issuer struct {
	URL string
	// Secrets is a folder with the client secret in the file oauth.
	Secrets string
	// Status, unless it is 0, is the status of an error reply that echoes the secret.
	Status atomic.Int32
	// Failed is closed at the first such reply.
	Failed chan struct{}
	// Lifetime is expires_in.
	Lifetime atomic.Int32
	// Issued counts the tokens.
	Issued atomic.Int32
	// Form is the encoded form of the last request that got a token.
	Form atomic.Value
}

// StartIssuer starts a token endpoint whose tokens last an hour.
func StartIssuer(t testing.TB) *Issuer {
	t.Helper()
	i := &Issuer{Secrets: t.TempDir(), Failed: make(chan struct{})}
	failed := sync.OnceFunc(func() { close(i.Failed) })
	i.Lifetime.Store(3600)
	Write(t, i.Secrets+"/oauth", ClientSecret+"\n")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, secret, _ := r.BasicAuth()
		switch status := int(i.Status.Load()); {
		case status != 0:
			failed()
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(status)
			_, _ = fmt.Fprintf(w, `{"error":"invalid_client","error_description":"wrong secret %s"}`, ClientSecret)
		case secret != ClientSecret || r.ParseForm() != nil:
			w.WriteHeader(http.StatusUnauthorized)
		default:
			i.Form.Store(r.PostForm.Encode())
			_, _ = fmt.Fprintf(w, `{"access_token":"t0ken-%d","token_type":"bearer","expires_in":%d}`,
				i.Issued.Add(1), i.Lifetime.Load())
		}
	}))
	t.Cleanup(server.Close)
	i.URL = server.URL
	return i
}
