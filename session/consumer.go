package session

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The values of Meta.Transport for Kafka consumers.
const (
	TransportKafka    = "kafka"
	TransportKafkaTLS = "kafka-tls"
)

func isConsumer(transport string) bool {
	return transport == TransportKafka || transport == TransportKafkaTLS
}

// ConsumerLogin is what a Kafka client presents. Without a user name, it logs in by certificate or anonymously.
type ConsumerLogin struct {
	// ClientID must be unique, because a second connection with the same ID would take over the first.
	ClientID, Username string
	Password           []byte
}

// Consumer is a connection that reads streams in the Kafka protocol. The server treats it as a clean session without
// subscriptions, so logins, bans, quotas, drains and the list of clients need no second implementation. The caller
// reads the socket. Write, Reserve, Grow and Hold belong to one goroutine, which ends with Hold(0).
type Consumer struct {
	conn   *Conn
	socket net.Conn
	held   int // bytes of the delivery memory
}

// OpenConsumer logs a Kafka client in. A *RefusedError is permanent, and the client may be told its message. After
// any other error the client should try again. After a success, the server closes the socket when the session ends.
func (s *Server) OpenConsumer(socket net.Conn, meta Meta, login ConsumerLogin) (*Consumer, error) {
	connect, err := mqtt.Append(nil, mqtt.V5, &mqtt.Connect{
		Version: mqtt.V5, CleanStart: true, ClientID: login.ClientID, RequestProblemInfo: true,
		Username: login.Username, HasUsername: login.Username != "", Password: login.Password, HasPassword: len(login.Password) > 0,
	})
	if err != nil {
		return nil, ErrRefused(mqtt.BadUserNameOrPassword, ErrBadCredentials.Error())
	}
	near, far := net.Pipe()
	c := s.serve(consumerPipe{near, socket}, meta)
	_, _ = far.Write(connect) // a failure shows in the read
	_, unanswered := far.Read(make([]byte, 1))
	go func() { _, _ = io.Copy(io.Discard, far) }() // until the server closes its end
	c.mu.Lock()
	connack, why := c.life.connack, c.life.cause
	c.mu.Unlock()
	switch {
	case unanswered != nil:
		return nil, ErrUnavailable
	case connack < connackQueued:
		return nil, ErrRefused(mqtt.NotAuthorized, why.msg)
	}
	context.AfterFunc(c.life.ctx, func() { _ = socket.Close() })
	return &Consumer{conn: c, socket: socket}, nil
}

// Context ends with the session.
func (k *Consumer) Context() context.Context { return k.conn.life.ctx }

// Tenant returns the ID of the client's tenant.
func (k *Consumer) Tenant() string { return k.conn.params.ident.Tenant }

// User returns the client's user name. If the server verifies no names, it returns "" and false.
func (k *Consumer) User() (name string, verified bool) {
	if !k.conn.srv.verifies {
		return "", false
	}
	return k.conn.params.ident.Username, true
}

// Close ends the session. violation describes what the client did wrong, or is empty if the client has left.
func (k *Consumer) Close(violation string) {
	if violation == "" {
		k.conn.life.close(cause{kind: closeClient, msg: "connection closed by the client"})
		return
	}
	k.conn.life.close(cause{kind: closeProtocol, msg: violation})
}

// Received counts a request in the client's traffic.
func (k *Consumer) Received(bytes int) {
	c := k.conn
	c.report.mIn.Add(float64(bytes))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report.in.Add(c.srv.now(), bytes)
}

// Missed reports messages that retention has removed before the client has read them.
func (k *Consumer) Missed(filter string, messages uint64) { k.conn.report.streamGap(filter, messages) }

// consumerPipe carries the CONNECT of a Consumer, and gives the server what it needs to know of the real socket.
type consumerPipe struct {
	net.Conn
	socket net.Conn
}

// Established frees the socket's place among the pending handshakes.
func (p consumerPipe) Established() {
	if e, ok := p.socket.(interface{ Established() }); ok {
		e.Established()
	}
}

// TLS returns the state of the socket's TLS connection, or nil.
func (p consumerPipe) TLS() *tls.ConnectionState {
	if secure, ok := p.socket.(interface{ TLS() *tls.ConnectionState }); ok {
		return secure.TLS()
	}
	return nil
}

// AllowSilence implements tcpLiveness. The server does not call it, because a Consumer has no keep alive.
func (consumerPipe) AllowSilence(time.Duration) {}

// ProbeAfter implements tcpLiveness.
func (p consumerPipe) ProbeAfter(d time.Duration) {
	if tcp, ok := p.socket.(tcpLiveness); ok {
		tcp.ProbeAfter(d)
	}
}
