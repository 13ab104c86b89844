package quicport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"

	"github.com/quic-go/quic-go"
)

// The application error codes of CONNECTION_CLOSE.
const (
	// codeNormal ends a connection whose streams were closed in order.
	codeNormal quic.ApplicationErrorCode = 0
	// codeAborted ends a connection early. The reason phrase says why.
	codeAborted quic.ApplicationErrorCode = 1
)

var (
	// ErrRefused means that the server refused the handshake.
	ErrRefused = errors.New("connection refused: the listener is paused, drained or at its limit")
	// ErrNoAnswer means that the handshake timed out.
	ErrNoAnswer = errors.New("no answer: check that a QUIC listener has this port, and that UDP is not blocked")

	errEvicted   = errors.New("the listener closed the connection: it is overloaded, or the certificate is revoked")
	errPortEnded = errors.New("the listener is shutting down")
	errReset     = errors.New("connection reset by the broker")
	errTooSlow   = errors.New("no stream was opened within the connect timeout")
	errTruncated = errors.New("a data stream ended inside an MQTT packet")
	errStopped   = errors.New("a data stream was stopped while packets were in flight on it")
)

// streamError translates an error of a stream into what users of a net.Conn expect. quic-go reports a connection
// that has timed out as a timeout, which they would take for a deadline and try again.
func streamError(err error) error {
	if err == nil || errors.Is(err, io.EOF) || errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	if closed, ok := errors.AsType[*quic.ApplicationError](err); ok && closed.Remote && closed.ErrorCode == codeNormal {
		return io.EOF
	}
	if timedOut(err) {
		return fmt.Errorf("QUIC idle timeout: %w", net.ErrClosed)
	}
	return fmt.Errorf("QUIC: %w", err)
}

// timedOut reports whether a connection has ended because its peer was silent or too slow.
func timedOut(err error) bool {
	_, idle := errors.AsType[*quic.IdleTimeoutError](err)
	_, slow := errors.AsType[*quic.HandshakeTimeoutError](err)
	return idle || slow
}
