package clickhouse

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

const (
	exceptionHeader = "X-ClickHouse-Exception-Code"
	serverHeader    = "X-ClickHouse-Server-Display-Name"
	maxReplyBytes   = 8 << 20
)

func newClient(keys *config.Web) *http.Client {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = keys.TLSConfig.Clone()
	transport.IdleConnTimeout = 2 * time.Second // some versions close an idle connection after three seconds
	// A redirect may turn the POST into a GET without rows, which would succeed.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &http.Client{Transport: transport, CheckRedirect: stay}
}

// quote writes an identifier or a string literal, depending on the quotation mark.
func quote(mark, text string) string {
	return mark + strings.ReplaceAll(strings.ReplaceAll(text, `\`, `\\`), mark, `\`+mark) + mark
}

// post succeeds only if the complete response is what the caller expects, because an exception can follow
// the status 200.
func (s *Sink) post(ctx context.Context, params url.Values, body []byte, expected func([]byte) bool) error {
	params.Set("database", s.keys.Database)
	params.Set("wait_end_of_query", "1")
	to := s.keys.Base
	to.RawQuery = params.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to.String(), bytes.NewReader(body))
	if err != nil {
		return errors.New("the URL is invalid") // the error would quote secrets
	}
	req.Header.Set("User-Agent", "flotilla-connect")
	if s.keys.Username != "" {
		req.SetBasicAuth(s.keys.Username, string(s.keys.Password))
	}
	res, err := s.client.Do(req)
	if err != nil {
		return fmt.Errorf("%s: %w", to.Host, errors.Unwrap(err)) // without the URL
	}
	defer res.Body.Close()
	reply, err := io.ReadAll(io.LimitReader(res.Body, maxReplyBytes))
	if err != nil && !codePattern.Match(reply) { // current servers break the connection after an exception
		return fmt.Errorf("%s: %w", to.Host, err)
	}
	if err != nil || res.StatusCode != http.StatusOK || res.Header.Get(exceptionHeader) != "" || !expected(reply) {
		return s.failure(res, reply)
	}
	// A proxy that has lost its route can send an empty 200 too. Other proxies always remove the header.
	if named := res.Header.Values(serverHeader) != nil; len(reply) > 0 {
		s.named = named
	} else if s.named && !named {
		return sink.Outage(fmt.Errorf("%s: status 200, but the response is not from ClickHouse", to.Host))
	}
	return nil
}

// query runs a statement whose columns are strings.
func (s *Sink) query(ctx context.Context, statement string) ([]map[string]string, error) {
	var result struct {
		Data      []map[string]string
		Exception string
	}
	err := s.post(ctx, url.Values{}, []byte(statement+" FORMAT JSON"), func(reply []byte) bool {
		return json.Unmarshal(reply, &result) == nil && result.Data != nil && result.Exception == ""
	})
	return result.Data, err
}
