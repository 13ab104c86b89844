package external

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/flotilla-mqtt/flotilla/session"
)

// handlerTransport answers without a socket, so that a test can run in fake time.
type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

// outcome says what a chain makes of an error.
func outcome(err error) string {
	switch {
	case err == nil:
		return "in"
	case errors.Is(err, session.ErrBadCredentials):
		return "next"
	case errors.Is(err, session.ErrNotAuthorized):
		return "refused"
	}
	return "undecided"
}

func login(t *testing.T, b session.Authenticator, password, want string) session.Principal {
	t.Helper()
	p, err := b.Authenticate(t.Context(), &session.Credentials{ClientID: "c", Username: "ann", Password: []byte(password)})
	if got := outcome(err); got != want {
		t.Errorf("%s (%v), want %s", got, err, want)
	}
	return p
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func says(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/elsewhere" {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func hangs(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

// fake is a service whose answer a test changes.
type fake struct {
	answer atomic.Pointer[http.HandlerFunc]
	asked  atomic.Int32
}

func (f *fake) set(h http.HandlerFunc) { f.answer.Store(&h) }

func faked(s *service, h http.HandlerFunc) *fake {
	f := new(fake)
	f.set(h)
	s.client.Transport = handlerTransport(func(w http.ResponseWriter, r *http.Request) {
		f.asked.Add(1)
		(*f.answer.Load())(w, r)
	})
	return f
}
