package session

import (
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/internal/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// closeKind says what ended a connection.
type closeKind byte

// The kinds. The zero value means that the connection is not closing.
const (
	closeClient     closeKind = iota + 1 // DISCONNECT
	closeNetwork                         // the stream ended or failed
	closeProtocol                        // the client broke the protocol or a limit
	closeKeepAlive                       // the client was silent for 1.5 times its keep-alive
	closeTakeover                        // another connection has the session
	closeAdmin                           // an operator closed it
	closeDrain                           // the node is drained
	closeShutdown                        // the node stops
	closeSlow                            // the client does not take what is sent to it
	closeBackend                         // an outcome is unknown, or the cluster is unavailable
	closeRefused                         // a refusal that the version cannot express
	closeAuth                            // re-authentication failed, or the user is barred
	closeRejected                        // the handshake was refused
	closeAckTimeout                      // a declared queue's acknowledgement timeout has passed
	closePanic                           // a bug in this package
	closeSleep                           // an MQTT-SN client goes to sleep
)

// cause is why a connection closes.
type cause struct {
	kind closeKind
	// code is what a v5 client is told in DISCONNECT; Success for nothing.
	code       mqtt.ReasonCode
	clientCode mqtt.ReasonCode // of the client's own DISCONNECT
	// The client changed its session expiry at DISCONNECT.
	hasExpiry bool
	expiryS   uint32
	withWill  bool
	// barred says that the user has lost all rights, also that to its will.
	barred bool
	// halfClosed says that the client has stopped sending, and may still read its acknowledgements.
	halfClosed bool
	// msg is for the client and the log, err for the log alone: what is behind
	// it concerns nobody outside.
	msg string
	err error
	// server is where the client is sent instead (0x9C).
	server string
}

// causeOf returns the cause of a kind with its usual code.
func causeOf(k closeKind, msg string) cause { return cause{kind: k, code: k.code(), msg: msg} }

// String is the label of connections_closed_total and of the log. Shards read it as DisconnectInfo.Cause.
func (k closeKind) String() string {
	return [...]string{
		"open", closeClient: "client", closeNetwork: "network", closeProtocol: "protocol", closeKeepAlive: "keep_alive",
		closeTakeover: "takeover", closeAdmin: "admin", closeDrain: "drain", closeShutdown: "shutdown", closeSlow: "slow",
		closeBackend: "unavailable", closeRefused: "refused", closeAuth: "auth", closeRejected: "rejected",
		closePanic: "panic", closeSleep: "sleep", closeAckTimeout: "ack_timeout",
	}[k]
}

// code is the DISCONNECT code of a kind. Success sends none: what passes by itself (a drain, a stop, a
// cluster that cannot decide, a client that was silent) looks like a lost connection, after which every
// client comes back.
func (k closeKind) code() mqtt.ReasonCode {
	switch k {
	case closeProtocol:
		return mqtt.ProtocolError
	case closeTakeover:
		return mqtt.SessionTakenOver
	case closeAdmin:
		return mqtt.AdministrativeAction
	case closeSlow:
		return mqtt.QuotaExceeded
	case closeAuth:
		return mqtt.NotAuthorized
	case closePanic:
		return mqtt.UnspecifiedError
	}
	return mqtt.Success
}

// reason is what the session's shard is told.
func (c *cause) reason() command.DisconnectReason {
	if c.barred {
		return command.DisconnectNormal
	}
	switch c.kind {
	case closeClient, closeSleep:
		if c.withWill {
			return command.DisconnectWithWill
		}
		return command.DisconnectNormal
	case closeTakeover:
		return command.DisconnectTakeover
	case closeAdmin, closeDrain, closeShutdown:
		return command.DisconnectKicked
	}
	return command.DisconnectLost
}

// referenceOf returns where a refused client is sent.
func referenceOf(err error) string {
	var r *RefusedError
	if errors.As(err, &r) && (r.Code == mqtt.UseAnotherServer || r.Code == mqtt.ServerMoved) {
		return r.Server
	}
	return ""
}

// causeOfCode returns the cause of a close that another room asks for.
func causeOfCode(code mqtt.ReasonCode, msg string) cause {
	c := cause{code: code, msg: msg}
	switch code {
	case mqtt.SessionTakenOver:
		c.kind = closeTakeover
	case mqtt.MaximumConnectTime:
		c.kind, c.code = closeAckTimeout, closeAckTimeout.code()
	case mqtt.ServerShuttingDown:
		c.kind, c.code = closeShutdown, closeShutdown.code()
	case mqtt.ServerBusy, mqtt.ServerUnavailable, mqtt.ImplementationSpecificError:
		c.kind, c.code = closeBackend, closeBackend.code()
	default:
		c.kind = closeAdmin
	}
	return c
}

// closedBecause returns the cause sentence for a code that is passed to Kick or CloseAll.
func closedBecause(code mqtt.ReasonCode) string {
	switch code {
	case mqtt.AdministrativeAction:
		return "an operator closed the connection or ended the session"
	case mqtt.QuotaExceeded:
		return "the session ended because its queue was full"
	case mqtt.MaximumConnectTime:
		return "the client did not acknowledge a message within its queue's timeout"
	case mqtt.ServerUnavailable:
		return "the node lost its lease, or the cluster is restoring a backup"
	}
	return "closed by the server"
}

// causeOfError returns how a connection ends on an error of the backend.
func causeOfError(err error, msg string) cause {
	c := causeOf(closeBackend, msg)
	if errors.Is(err, ErrStale) {
		c = causeOf(closeTakeover, msg)
	}
	c.err = err
	return c
}

// publicReason returns what a client may know of an error of its handshake.
func publicReason(err error) string {
	var e *mqtt.Error
	var r *RefusedError
	switch {
	case errors.As(err, &e):
		return e.Msg
	case errors.As(err, &r) && r.Msg != "":
		return r.Msg
	}
	return connectCode(err).String()
}

// causeOfInput returns how a connection ends on what its client sent: an error
// of the codec or of package qos.
func causeOfInput(err error) cause {
	c := cause{kind: closeProtocol, msg: err.Error(), code: mqtt.ProtocolError}
	var e *mqtt.Error
	switch {
	case errors.As(err, &e):
		c.code, c.msg, c.err = e.Code, e.Msg, refusedTopic(e)
		if e.Tag != "" {
			c.msg += " [" + e.Tag + "]"
		}
	case errors.Is(err, qos.ErrTooManyIDs):
		c.code = mqtt.ReceiveMaximumExceeded
	case errors.Is(err, qos.ErrAliasInvalid):
		c.code = mqtt.TopicAliasInvalid
	}
	return c
}

// refusedTopic names the topic that the codec has refused, for the log and the history. It is nil if there is none.
func refusedTopic(e *mqtt.Error) error {
	if e.Topic == "" {
		return nil
	}
	return fmt.Errorf("%.256q", e.Topic)
}

// connectCode returns the CONNACK code for an error of the handshake. The codec
// translates it for older versions.
func connectCode(err error) mqtt.ReasonCode {
	var e *mqtt.Error
	var r *RefusedError
	switch {
	case errors.As(err, &e):
		return e.Code
	case errors.As(err, &r):
		if r.Code.ValidIn(mqtt.TypeConnack) && r.Code.Failed() {
			return r.Code
		}
		return mqtt.UnspecifiedError
	case errors.Is(err, ErrBadCredentials):
		return mqtt.BadUserNameOrPassword
	case errors.Is(err, ErrNotAuthorized):
		return mqtt.NotAuthorized
	case errors.Is(err, ErrBadAuthMethod):
		return mqtt.BadAuthenticationMethod
	}
	// Also for ErrStale, of which the newer connection is told, and when the
	// server stops: CONNACK has no code for that.
	return mqtt.ServerUnavailable
}

// authError makes of every other error of a hook that nothing was decided: a hook that is broken, or has no
// time, lets nobody in, and ends no client for ever either.
func authError(err error) error {
	var r *RefusedError
	if errors.As(err, &r) || errors.Is(err, ErrBadCredentials) || errors.Is(err, ErrNotAuthorized) || errors.Is(err, ErrBadAuthMethod) {
		return err
	}
	return undecidedError{err}
}

// publishCode returns the code for PUBACK or PUBREC, or an error if there is
// none to give: the outcome is unknown.
func publishCode(o Outcome, t mqtt.Type) (mqtt.ReasonCode, error) {
	code := o.Code
	if o.Err != nil {
		var r *RefusedError
		if !errors.As(o.Err, &r) {
			return 0, o.Err
		}
		code = r.Code
		if !code.Failed() {
			return 0, o.Err
		}
	}
	if !code.ValidIn(t) {
		if code.Failed() {
			return mqtt.ImplementationSpecificError, nil
		}
		return mqtt.Success, nil
	}
	return code, nil
}

// refusalLabel is the reason label of publish_refused_total.
func refusalLabel(code mqtt.ReasonCode) string {
	switch code {
	case mqtt.QuotaExceeded:
		return "inbox_full"
	case mqtt.NotAuthorized:
		return "denied"
	case mqtt.TopicNameInvalid:
		return "topic_invalid"
	case mqtt.PayloadFormatInvalid:
		return "payload_format"
	}
	return "other"
}

// byCluster reports whether the cluster has ended a connection for reasons of its own, and expects the client back.
func (k closeKind) byCluster() bool {
	return k == closeDrain || k == closeShutdown || k == closeBackend
}
