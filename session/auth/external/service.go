package external

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"mime"
	"net/http"
	"net/url"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/outbound"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Places bounds the logins of a node that wait for another system. All backends of a chain share one.
type Places chan struct{}

// NewPlaces returns half of a node's places for handshakes.
func NewPlaces(handshakes int) Places { return make(Places, max(1, handshakes/2)) }

var errCrowded = errors.New("too many logins are waiting for an external service")

func (p Places) take() error {
	select {
	case p <- struct{}{}:
		return nil
	default:
		return errCrowded
	}
}

func (p Places) free() { <-p }

// service is one URL of another system.
type service struct {
	url    *url.URL
	client *http.Client
}

// newService checks a URL. roots sign the service's certificate; nil stands for those of the machine.
func newService(address string, roots *x509.CertPool) (*service, error) {
	u, err := outbound.ParseURL(address)
	if err != nil {
		return nil, err
	}
	return &service{url: u, client: outbound.NewClient(roots)}, nil
}

// get fetches a document of an issuer. what names it in errors.
func (s *service) get(ctx context.Context, address, what string) ([]byte, error) {
	resp, err := s.call(ctx, &request{method: http.MethodGet, url: address}, maxKeySetBytes)
	if err == nil && resp.status != http.StatusOK {
		err = fmt.Errorf("%s responded with status %d", what, resp.status)
	}
	return resp.body, err
}

// response is what a service has answered.
type response struct {
	status      int
	contentType string // without parameters
	body        []byte
}

var errTooLarge = errors.New("the response is too large")

// call sends a request, and reads a response of up to most bytes.
func (s *service) call(ctx context.Context, r *request, most int64) (response, error) {
	req, err := http.NewRequestWithContext(ctx, r.method, r.url, bytes.NewReader(r.body))
	if err != nil {
		return response{}, errors.New("the URL is not valid") // without the URL, whose query may hold a secret
	}
	req.Header.Set("Accept", jsonType)
	maps.Copy(req.Header, r.header)
	resp, err := s.client.Do(req)
	if err != nil {
		return response{}, errors.Unwrap(err) // also without the URL
	}
	defer resp.Body.Close()
	out := response{status: resp.StatusCode}
	out.contentType, _, _ = mime.ParseMediaType(resp.Header.Get("Content-Type"))
	out.body, err = io.ReadAll(io.LimitReader(resp.Body, most+1))
	if int64(len(out.body)) > most {
		err = fmt.Errorf("%w: the limit is %d KiB", errTooLarge, most>>10)
	}
	return out, err
}

// maxUnixSeconds lies just behind the year 9999. A greater number is a time in milliseconds.
const maxUnixSeconds = 253_500_000_000

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// refuse ends the chain with "not authorized". The reason goes to the log only.
func refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %.400s", session.ErrNotAuthorized, fmt.Sprintf(format, args...))
}

// endSpread spreads the ends of connections whose grants end together, so that they do not log in together.
const endSpread = 30 * time.Second

// endOf returns when a connection ends whose grant expires at a time. It gets a tenth more time at most.
func endOf(expiry time.Time) time.Time {
	left := time.Until(expiry)
	if left <= 0 { // it counts until the leeway is over, and each earlier end would only send a will
		left += clockLeeway
	}
	left = max(left, time.Second)
	return time.Now().Add(left).Add(rand.N(min(left/10, endSpread)))
}
