package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/flotilla-mqtt/flotilla/internal/lib/pemfile"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

// ErrCredentials means that what should say who calls cannot be read.
var ErrCredentials = errors.New("credentials")

// Credentials say who calls, and whom to trust. All of it is optional.
type Credentials struct {
	// TokenFile holds an API key; Token is the key itself, and goes before.
	TokenFile, Token string
	// CACert is a file with the certificates that sign those of the nodes. Empty:
	// those of the system.
	CACert string
	// Cert and Key are files of a client certificate.
	Cert, Key string
}

// read takes the key from its file.
func (c *Credentials) read() error {
	if c.Token != "" || c.TokenFile == "" {
		return nil
	}
	text, err := textfile.Read(c.TokenFile, maxTokenFile)
	if err == nil {
		c.Token, err = textfile.Word(text)
	}
	if err == nil && c.Token == "" {
		err = errors.New("it is empty")
	}
	if err != nil {
		return fmt.Errorf("%w: %s must contain exactly one API key: %w", ErrCredentials, c.TokenFile, err)
	}
	return nil
}

// maxTokenFile is the size of the largest file that may hold a key.
const maxTokenFile = 64 << 10

// TLS is what connections use that trust CACert and show Cert, nil for Go's own.
func (c *Credentials) TLS() (*tls.Config, error) {
	if c.CACert == "" && c.Cert == "" && c.Key == "" {
		return nil, nil
	}
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CACert != "" {
		pool, err := pemfile.ReadPool(c.CACert)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrCredentials, err)
		}
		conf.RootCAs = pool
	}
	if (c.Cert == "") != (c.Key == "") {
		return nil, fmt.Errorf("%w: a client certificate and its key must be given together", ErrCredentials)
	}
	if c.Cert != "" {
		pair, err := pemfile.ReadPair(c.Cert, c.Key)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrCredentials, err)
		}
		conf.Certificates = []tls.Certificate{pair}
	}
	return conf, nil
}

// curl are the options of curl that do the same.
func (c *Credentials) curl() string {
	var s string
	for _, o := range []struct{ name, file string }{{"cacert", c.CACert}, {"cert", c.Cert}, {"key", c.Key}} {
		if o.file != "" {
			s += " --" + o.name + " " + quote(o.file)
		}
	}
	switch {
	case c.TokenFile != "":
		s += ` -H "Authorization: Bearer $(cat ` + quote(c.TokenFile) + `)"`
	case c.Token != "":
		s += ` -H "Authorization: Bearer $TOKEN"`
	}
	return s
}

// withToken returns a client whose credentials have the current token of Options.Bearer.
func (c *Client) withToken(ctx context.Context) (*Client, error) {
	if c.opt.Bearer == nil {
		return c, nil
	}
	token, err := c.opt.Bearer(ctx)
	if err != nil {
		return nil, err
	}
	out := *c
	out.opt.Bearer, out.opt.Credentials.Token = nil, token
	return &out, nil
}

// newRequest is a request of this caller.
func (c *Client) newRequest(ctx context.Context, method, target string, body io.Reader) (*http.Request, error) {
	c, err := c.withToken(ctx)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, method, target, body)
	if err != nil {
		return nil, err
	}
	if c.opt.Credentials.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.opt.Credentials.Token)
	}
	return req, nil
}

// noRedirect: a node does not send callers elsewhere, and a key is for whom it
// was given to.
func noRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
