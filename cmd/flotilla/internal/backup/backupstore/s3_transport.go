package backupstore

import (
	"bufio"
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// stallTimeout bounds the time in which a transfer makes no progress.
const stallTimeout = 30 * time.Second

// s3Transport fails responses that stall, and successes that S3 would not send. The library trusts any status 200.
type s3Transport struct{ client *http.Client }

// RoundTrip implements http.RoundTripper.
func (t s3Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	body := &watchedBody{cancel: cancel, limit: stallTimeout, timer: time.AfterFunc(stallTimeout, func() { cancel(errStalled) })}
	body.timer.Stop()                 // responseTimeout bounds the wait for the headers
	if req.Method != http.MethodGet { // a service may take long to assemble the parts
		body.limit = responseTimeout
	}
	res, err := t.client.Transport.RoundTrip(req.WithContext(ctx))
	if err != nil {
		cancel(nil)
		return nil, err
	}
	body.content, body.closer = bufio.NewReader(res.Body), res.Body
	res.Body = body
	if res.StatusCode/100 == 2 {
		if err := checkSuccess(req, res, body); err != nil {
			_ = body.Close() // it was only read
			return nil, err
		}
	}
	return res, nil
}

// checkSuccess looks for the proof that S3 gives for each kind of request. A download has its own checksums.
func checkSuccess(req *http.Request, res *http.Response, body *watchedBody) (err error) {
	var start []byte
	proven := true
	switch query := req.URL.Query(); {
	case req.Method == http.MethodDelete:
		if res.ContentLength == 0 && res.Header.Get("X-Amz-Request-Id") != "" {
			res.StatusCode = http.StatusNoContent // some services send 200, which the library rejects
		}
		proven = res.StatusCode == http.StatusNoContent
	case req.Method == http.MethodPut:
		start, err = body.peek()
		proven = res.Header.Get("ETag") != "" && len(bytes.TrimSpace(start)) == 0 // a static page has an ETag too
	case req.Method == http.MethodGet && (query.Has("list-type") || query.Has("uploads")):
		start, err = body.peek()
		proven = strings.HasPrefix(rootElement(start), "List")
	}
	if err == nil && !proven {
		return fmt.Errorf("status %d, but %w", res.StatusCode, errNotS3)
	}
	return err
}

func rootElement(document []byte) string {
	for d := xml.NewDecoder(bytes.NewReader(document)); ; {
		token, err := d.RawToken()
		if root, ok := token.(xml.StartElement); ok || err != nil {
			return root.Name.Local
		}
	}
}

// watchedBody cancels its request if a read takes too long. The time between reads does not count.
type watchedBody struct {
	content *bufio.Reader
	closer  io.Closer
	cancel  context.CancelCauseFunc
	timer   *time.Timer
	limit   time.Duration
}

func (b *watchedBody) peek() ([]byte, error) {
	b.timer.Reset(b.limit)
	defer b.timer.Stop()
	start, err := b.content.Peek(b.content.Size())
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return start, err
}

// Read implements io.Reader.
func (b *watchedBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.limit)
	defer b.timer.Stop()
	return b.content.Read(p)
}

// Close implements io.Closer.
func (b *watchedBody) Close() error {
	defer b.cancel(nil)
	return b.closer.Close()
}

// limitWrites makes a request fail if the service stops reading it.
func limitWrites(t *http.Transport) {
	dial := t.DialContext
	t.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return watchedConn{conn}, nil
	}
}

type watchedConn struct{ net.Conn }

// Write implements io.Writer. net/http writes a body in pieces of at most 32 KiB.
func (c watchedConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}
