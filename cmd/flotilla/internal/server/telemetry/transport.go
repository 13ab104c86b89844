package telemetry

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
)

// minSecretBytes is the length from which a header value is kept out of the log. Replacing shorter ones, such
// as a tenant's number, would garble every message.
const minSecretBytes = 8

var errWebPage = errors.New("the response is a web page: otel.endpoint must name an OTLP/HTTP receiver, " +
	"which usually listens on port 4318")

// transport corrects how the SDK interprets the result of a request.
type transport struct {
	next http.RoundTripper
	// accepted says that the receiver answered the last request with a success status. The SDK reports an error
	// if it cannot parse the body of such a response.
	accepted atomic.Bool
}

func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	t.accepted.Store(false)
	resp, err := t.next.RoundTrip(req)
	if err != nil {
		if connectionFailed(err) {
			return nil, temporaryError{err}
		}
		return nil, err
	}
	if resp.StatusCode/100 != 2 {
		return resp, nil
	}
	// A tracing UI or a login page answers 200 to any path. Some receivers label a plain "OK" as HTML, so the
	// body decides.
	body := bufio.NewReader(resp.Body)
	start, _ := body.Peek(512) // a short body is no error
	if strings.HasPrefix(http.DetectContentType(start), "text/html") {
		_ = resp.Body.Close()
		return nil, errWebPage
	}
	resp.Body = struct {
		io.Reader
		io.Closer
	}{body, resp.Body}
	t.accepted.Store(true)
	return resp, nil
}

// connectionFailed reports whether the receiver was unreachable, or closed the connection without a response.
// OTLP asks for a retry in both cases. A TLS alert is neither.
func connectionFailed(err error) bool {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Op != "remote error"
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// temporaryError makes the SDK retry a request.
type temporaryError struct{ error }

func (temporaryError) Temporary() bool { return true }

func (e temporaryError) Unwrap() error { return e.error }

// redactor replaces the values of headers, with or without a scheme such as Bearer. Some receivers quote the
// credentials that they refuse.
func redactor(headers map[string]string) *strings.Replacer {
	var pairs []string
	for _, value := range headers {
		for _, secret := range append([]string{value}, strings.Fields(value)...) {
			if len(secret) >= minSecretBytes {
				pairs = append(pairs, secret, "(hidden)")
			}
		}
	}
	return strings.NewReplacer(pairs...)
}
