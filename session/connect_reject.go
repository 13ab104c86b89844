package session

import (
	"errors"
	"math"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// refuseInput closes a connection that did not deliver a valid CONNECT.
func (c *Conn) refuseInput(err error) {
	var e *mqtt.Error
	if !errors.As(err, &e) {
		label := "network"
		if isTimeout(err) {
			label = "timeout"
		}
		c.srv.rejected(c, label, err)
		c.close(cause{kind: closeNetwork, msg: err.Error()})
		return
	}
	c.setVersion(c.rd.Version())
	c.maxPacket = min(c.rd.PeerMaxPacketSize(), math.MaxInt32)
	c.problemInfo = true
	c.reject(e.Code, err)
}

// reject sends a CONNACK with a failure code, if the protocol version has that code, and closes the connection.
func (c *Conn) reject(code mqtt.ReasonCode, err error) {
	msg := publicReason(err)
	c.srv.rejected(c, rejectLabel(err), err)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cause.kind != 0 {
		return
	}
	if !c.greeted {
		c.appendRefusalLocked(code, msg, referenceOf(err))
	}
	c.closeLocked(cause{kind: closeRejected, msg: msg})
}

// appendRefusalLocked queues a CONNACK with a failure code, if the protocol version has that code and the
// packet fits the client's Maximum Packet Size.
func (c *Conn) appendRefusalLocked(code mqtt.ReasonCode, msg, server string) {
	ack := &mqtt.Connack{Code: code}
	if c.version == mqtt.V5 {
		ack.ReasonString, ack.ServerReference = msg, server
	} else if _, ok := code.ReturnCode(); !ok || c.version == 0 {
		return
	}
	if !c.fits(ack) { // v5:MQTT-3.2.2-19
		ack.ReasonString = ""
	}
	if !c.fits(ack) {
		ack.ServerReference = ""
	}
	if c.fits(ack) {
		c.appendLocked(ack)
		c.linger = true
	}
}

// rejectLabel is the reason label of connect_rejected_total.
func rejectLabel(err error) string {
	var e *mqtt.Error
	if errors.As(err, &e) {
		return "malformed"
	}
	switch connectCode(err) {
	case mqtt.ClientIdentifierNotValid:
		return "client_id"
	case mqtt.BadUserNameOrPassword, mqtt.NotAuthorized, mqtt.BadAuthenticationMethod, mqtt.Banned:
		return "auth"
	case mqtt.QuotaExceeded, mqtt.ConnectionRateExceeded:
		return "limit"
	case mqtt.ServerUnavailable, mqtt.ServerShuttingDown, mqtt.ServerBusy, mqtt.UseAnotherServer:
		return "unavailable"
	}
	return "refused"
}

// rejected counts and logs a failed handshake.
func (s *Server) rejected(c *Conn, label string, err error) {
	s.m.rejected.WithLabelValues(label).Inc()
	msg := err.Error()
	fields := []zap.Field{zap.String("reason", label), zap.String("err", msg), zap.String("listener", c.meta.Listener)}
	if c.meta.Peer != nil {
		fields = append(fields, zap.Stringer("peer", c.meta.Peer))
	}
	if c.ident.ClientID != "" {
		fields = append(fields, zap.String("client", c.ident.ClientID))
	}
	fields = append(fields, tenantField(&c.ident))
	if c.ident.Username != "" {
		fields = append(fields, zap.String("user", c.ident.Username))
	}
	if errors.As(err, new(undecidedError)) {
		// The error names the login service and may quote it, and tenants read events and records. The log
		// skips this field, and the event takes the last one with its key.
		msg = "the login could not be checked; the node's log has the error"
		fields = append(fields, zap.Field{Key: "err", Type: zapcore.SkipType, String: msg})
	}
	s.ev.log(zap.InfoLevel, evRejected, "CONNECT refused", fields...)
	c.record(&journal.Record{Kind: journal.Rejected, Reason: label, Detail: msg})
}

func isTimeout(err error) bool {
	var t interface{ Timeout() bool }
	return errors.As(err, &t) && t.Timeout()
}
