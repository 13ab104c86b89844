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
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/outbound"
)

// Places bounds the logins of a node that wait for another system. All backends of a chain share one.
type Places chan struct{}

// NewPlaces returns half of a node's places for handshakes.
func NewPlaces(handshakes int) Places { return make(Places, max(1, handshakes/2)) }

var errCrowded = errors.New("too many logins wait for another system")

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

// private reports whether nobody on the network can change the service's answers.
func (s *service) private() bool {
	host := s.url.Hostname()
	return s.url.Scheme == "https" || host == "localhost" || net.ParseIP(host).IsLoopback()
}

// call sends a request, and reads an answer of up to most bytes.
func (s *service) call(ctx context.Context, method string, header http.Header, body []byte, most int64,
) (status int, answer []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, method, s.url.String(), bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	maps.Copy(req.Header, header)
	req.Header.Set("Accept", "application/json")
	resp, err := s.client.Do(req)
	if err != nil {
		return 0, nil, errors.Unwrap(err) // without the URL, whose query may hold a secret
	}
	defer resp.Body.Close()
	answer, err = io.ReadAll(io.LimitReader(resp.Body, most+1))
	if int64(len(answer)) > most {
		return 0, nil, fmt.Errorf("the answer has more than %d KiB", most>>10)
	}
	return resp.StatusCode, answer, err
}

// refuse ends the chain with "not authorized". The reason goes to the log only.
func refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %.200s", session.ErrNotAuthorized, fmt.Sprintf(format, args...))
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
