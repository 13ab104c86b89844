package kafka

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/session"
)

// mechanism is the only SASL mechanism. It works with every authentication backend.
const mechanism = "PLAIN"

// serveHandshake handles the requests that need no login.
func (c *conn) serveHandshake(h *header) error {
	if h.key == kmsg.ApiVersions {
		if _, err := c.in.Discard(h.body); err != nil {
			return err
		}
		return c.respond(h, c.apiVersions(h))
	}
	if c.client != nil || c.sasl != (h.key == kmsg.SASLAuthenticate) {
		return violated(closedMalformed, "unexpected %s request", h.key.Name())
	}
	body := make([]byte, h.body)
	if _, err := io.ReadFull(c.in, body); err != nil {
		return err
	}
	req, err := c.decode(h, body)
	if err != nil {
		return err
	}
	if handshake, ok := req.(*kmsg.SASLHandshakeRequest); ok {
		return c.beginSASL(h, handshake.Mechanism)
	}
	resp := &kmsg.SASLAuthenticateResponse{Version: h.version}
	var refused *session.RefusedError
	if err = c.loginPlain(h, req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes); errors.As(err, &refused) {
		resp.ErrorCode, resp.ErrorMessage = c.met.code(kerr.SaslAuthenticationFailed), &refused.Msg
	} else if err != nil {
		return err // without a response, because clients give up after an error
	}
	return errors.Join(err, c.respond(h, resp))
}

func (c *conn) beginSASL(h *header, wanted string) error {
	resp := &kmsg.SASLHandshakeResponse{Version: h.version, SupportedMechanisms: []string{mechanism}}
	if c.sasl = wanted == mechanism; !c.sasl {
		resp.ErrorCode = c.met.code(kerr.UnsupportedSaslMechanism)
	}
	switch err := c.respond(h, resp); {
	case !c.sasl:
		return violated(closedUnsupported, "the SASL mechanism %.40q is not supported: use %s", wanted, mechanism)
	case err != nil || h.version > 0:
		return err
	}
	// After version 0, the token and its answer have a size but no header.
	var size uint32
	if err := binary.Read(c.in, binary.BigEndian, &size); err != nil {
		return err
	}
	if size > maxLoginRequest {
		return violated(closedTooLarge, "a SASL token of %d bytes is too large", size)
	}
	token := make([]byte, size)
	if _, err := io.ReadFull(c.in, token); err != nil {
		return err
	}
	if err := c.loginPlain(h, token); err != nil {
		return err
	}
	return c.write(make([]byte, 4))
}

// loginPlain logs in with a token of RFC 4616.
func (c *conn) loginPlain(h *header, token []byte) error {
	parts := bytes.SplitN(token, []byte{0}, 3)
	if len(parts) != 3 || !utf8.Valid(parts[1]) || len(parts[0]) > 0 && !bytes.Equal(parts[0], parts[1]) {
		refused := &session.RefusedError{Msg: "the SASL PLAIN token is malformed, or asks to act as another user"}
		return errors.Join(violated(closedMalformed, "%s", refused.Msg), refused)
	}
	return c.login(h, string(parts[1]), parts[2])
}

// loginWithoutSASL logs a client in by its certificate or anonymously, unless it has logged in.
func (c *conn) loginWithoutSASL(h *header) error {
	switch {
	case c.client != nil:
		return nil
	case c.sasl:
		return violated(closedMalformed, "%s request in the middle of a SASL exchange", h.key.Name())
	}
	return c.login(h, "", nil)
}

// loginIfIdle waits for the next request. A client without SASL considers itself connected after ApiVersions, and may
// stay silent beyond the time for a login.
func (c *conn) loginIfIdle(h *header) error {
	if _, err := c.in.Peek(1); !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return c.login(h, "", nil)
}

func (c *conn) login(h *header, user string, password []byte) error {
	login := session.ConsumerLogin{ClientID: "kafka-" + uniqueID(h.clientID), Username: user, Password: password}
	c.meta.AcceptedAt = time.Now() // the socket's deadline has limited the time so far
	client, err := c.Sessions.OpenConsumer(c.socket, c.meta, login)
	if err != nil {
		return errors.Join(violated(closedLogin, "the login failed"), err)
	}
	c.client = client
	context.AfterFunc(client.Context(), c.hangUp)
	c.met.connections.Inc()
	return nil
}

// uniqueID derives an ID from Kafka's client ID, which many connections may share.
func uniqueID(clientID string) string {
	return printable(clientID) + "-" + strings.ToLower(rand.Text()[:12])
}

// printable shortens a client ID, and replaces what does not belong into a topic level or a log.
func printable(clientID string) string {
	return strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' || strings.ContainsRune("/+#$", r) {
			return '_'
		}
		return r
	}, clientID[:min(len(clientID), 64)])
}
