package session

import (
	"crypto/rand"
	"encoding/base32"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// handshake takes the connection from its first byte to CONNACK. false means
// that it is closing.
func (c *Conn) handshake() bool {
	cfg := &c.srv.cfg
	_ = c.deps.nc.SetReadDeadline(c.params.meta.AcceptedAt.Add(cfg.ConnectTimeout))
	p, err := c.reader.codec.Next()
	start := c.srv.now()
	if err != nil {
		c.refuseInput(err)
		return false
	}
	cn, ok := p.(*mqtt.Connect)
	if !ok { // v5:MQTT-3.1.0-1: the codec refuses it as well
		c.refuseInput(&mqtt.Error{Code: mqtt.ProtocolError, Tag: "v5:MQTT-3.1.0-1", Msg: "the first packet is not CONNECT"})
		return false
	}
	c.setVersion(cn.Version)
	c.report.connectReceived(cn, c.reader.codec.Size())
	defer c.inbound.endTurn()
	var arrival Arrival
	received := *cn // admit may remove the will
	ack, err := c.admit(cn, &arrival)
	c.report.loginEnded(&received, err)
	if err == nil {
		c.awaitBurst()
		err = c.completeArrival(&arrival)
	}
	if err == nil {
		err = c.attach(cn, ack, arrival)
		c.discardIfReplaced(err, ack.MaximumPacketSize)
	}
	if err != nil {
		if code := connectCode(err); passes(code) && !errors.Is(err, ErrStateFull) {
			c.turnAway(err)
		} else {
			c.reject(code, err)
		}
		return false
	}
	c.reader.codec.SetMaxPacketSize(ack.MaximumPacketSize)
	c.setLiveness()
	// A silent client is the wheel's business from here on.
	_ = c.deps.nc.SetReadDeadline(time.Time{})
	if c.life.isClosing() {
		return false
	}
	c.report.connectAnswered(start)
	return true
}

func (c *Conn) setVersion(v mqtt.Version) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.params.version = v
}

// admit checks what can be checked without the cluster and returns the CONNACK
// to be. What will not change is refused at once, whatever the node lacks at the moment.
func (c *Conn) admit(cn *mqtt.Connect, arrival *Arrival) (*mqtt.Connack, error) {
	cfg := &c.srv.cfg
	c.params.problemInfo = cn.RequestProblemInfo
	c.params.maxPacket = min(cn.MaximumPacketSize, math.MaxInt32) // must fit a 32-bit int
	ack := &mqtt.Connack{
		ReceiveMaximum:    c.params.lim.ReceiveMaximum,
		MaximumPacketSize: min(c.params.lim.MaxPacketSize, mqtt.MaxRemaining), // Paho Python rejects a higher value
		TopicAliasMaximum: c.params.lim.TopicAliasMaximum,
		RetainUnavailable: !c.params.lim.RetainAvailable,
		SharedUnavailable: !cfg.SharedAvailable,

		WildcardUnavailable:        !cfg.WildcardAvailable,
		SubscriptionIDsUnavailable: !cfg.SubscriptionIDsAvailable,
	}
	if c.params.lim.MaxQoS < 2 {
		ack.HasMaximumQoS, ack.MaximumQoS = true, c.params.lim.MaxQoS
	}
	id, assigned, err := c.clientID(cn)
	if err != nil {
		return nil, err
	}
	c.params.cleanStart, c.params.bridge = cn.CleanStart, cn.Bridge
	c.params.setKeepAlive(cn, ack)
	if err = c.hold(cn, arrival); err == nil { // both precede the cost of a password
		err = c.admitConnect(cn, arrival)
	}
	if err != nil {
		c.params.ident.ClientID, c.params.ident.Tenant = id, c.claimedTenant(cn) // for the client's history
		return nil, err
	}
	if err := c.login(cn, id, ack); err != nil && !c.dropDeniedWill(cn, err) {
		return nil, err
	}
	if id = c.params.ident.ClientID; router.IsKafkaGroup(id) {
		return nil, ErrRefused(mqtt.ClientIdentifierNotValid, "client IDs that begin with $kafka/ belong to Kafka consumer groups")
	}
	if assigned {
		ack.AssignedClientID = id
	}
	if cn.RequestResponseInfo && cfg.ResponsePrefix != "" && !strings.ContainsAny(id, "+#") { // v5:MQTT-3.1.2-28
		ack.ResponseInfo = cfg.ResponsePrefix + id + "/"
	}
	c.params.applyClientLists(ack)
	return ack, c.inbound.takeSeat(ack)
}

// clientID returns the id, and whether the server chose it.
func (c *Conn) clientID(cn *mqtt.Connect) (id string, assigned bool, err error) {
	id = cn.ClientID
	if id == "" {
		// v311:MQTT-3.1.3-8; MQTT 3.1 wants an id in any case.
		if cn.Version == mqtt.V31 || cn.Version == mqtt.V311 && !cn.CleanStart {
			return "", false, ErrRefused(mqtt.ClientIdentifierNotValid, "client id is empty")
		}
		var b [16]byte
		_, _ = rand.Read(b[:])
		return "auto-" + strings.ToLower(base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(b[:])), true, nil
	}
	if len(id) > c.srv.cfg.MaxClientIDBytes {
		return "", false, ErrRefused(mqtt.ClientIdentifierNotValid, "client id is too long")
	}
	return id, false, nil
}

// tcpLiveness is a connection whose transport can give up on a silent client by itself.
type tcpLiveness interface {
	// AllowSilence keeps the connection open while the client is unreachable for d.
	AllowSilence(d time.Duration)
	// ProbeAfter probes a connection that has been idle for d; 0 is never.
	ProbeAfter(d time.Duration)
}

// setLiveness lets the client's keep alive alone decide when it counts as gone. A device that sleeps answers no
// TCP probe. Only a client without a keep alive is probed.
func (c *Conn) setLiveness() {
	tcp, ok := c.deps.nc.(tcpLiveness)
	switch {
	case !ok:
	case c.params.keepAliveTimeout() > 0:
		tcp.AllowSilence(c.params.keepAliveTimeout())
	default:
		tcp.ProbeAfter(c.params.lim.TCPKeepAlive)
	}
}

// refuseInput answers what is not a valid CONNECT.
func (c *Conn) refuseInput(err error) {
	var e *mqtt.Error
	if !errors.As(err, &e) {
		label := "network"
		if isTimeout(err) {
			label = "timeout"
		}
		c.report.connectRefused(label, err)
		c.life.close(cause{kind: closeNetwork, msg: err.Error()})
		return
	}
	c.setVersion(c.reader.codec.Version())
	c.params.maxPacket = min(c.reader.codec.PeerMaxPacketSize(), math.MaxInt32)
	c.params.problemInfo = true
	if e.ClientID != "" && len(e.ClientID) <= c.srv.cfg.MaxClientIDBytes { // for the log and the client's history
		c.params.ident.ClientID = e.ClientID
		c.params.ident.Tenant = c.claimedTenant(&mqtt.Connect{Username: e.Username, HasUsername: e.Username != ""})
	}
	if topic := refusedTopic(e); topic != nil {
		err = fmt.Errorf("%w: %w", err, topic)
	}
	c.reject(e.Code, err)
}

// reject answers CONNECT with a failure, where the version has one, and closes.
func (c *Conn) reject(code mqtt.ReasonCode, err error) {
	msg := publicReason(err)
	c.report.connectRefused(rejectLabel(err), err)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.isClosing() {
		return
	}
	if c.life.connack == connackNone {
		c.writer.appendRefusalLocked(code, msg, referenceOf(err))
	}
	c.life.closeLocked(cause{kind: closeRejected, msg: msg})
}

// rejectLabel is the reason label of connect_rejected_total.
func rejectLabel(err error) string {
	var e *mqtt.Error
	if errors.As(err, &e) {
		return "malformed"
	}
	if errors.Is(err, errOverloaded) {
		return "overloaded"
	}
	if errors.Is(err, ErrStateFull) {
		return "state_full"
	}
	if errors.As(err, new(interface{ Throttled() })) {
		return "auth"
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

func isTimeout(err error) bool {
	var t interface{ Timeout() bool }
	return errors.As(err, &t) && t.Timeout()
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// checkWill judges the will of a CONNECT as if it were published now. The right
// is checked again when it fires, by who routes it.
func (c *Conn) checkWill(w *mqtt.Will) error {
	if w == nil {
		return nil
	}
	cfg := c.params.lim
	if w.QoS > cfg.MaxQoS { // v5:MQTT-3.2.2-12
		return ErrRefused(mqtt.QoSNotSupported, "will QoS exceeds the maximum")
	}
	if w.Retain && !cfg.RetainAvailable { // v5:MQTT-3.2.2-13
		return ErrRefused(mqtt.RetainNotSupported, "retained messages are not available")
	}
	if err := router.CheckTopic([]byte(w.Topic), cfg.MaxTopicBytes, cfg.MaxTopicLevels); err != nil {
		return ErrRefused(mqtt.TopicNameInvalid, "will: "+err.Error())
	}
	if err := router.UnsupportedTopic([]byte(w.Topic)); err != nil {
		return c.params.unsupportedWill(err)
	}
	if !validPayloadFormat(w.Props, w.Payload, nil, 0) {
		return ErrRefused(mqtt.PayloadFormatInvalid, "the will payload is not valid UTF-8")
	}
	err := c.authorizeWill(w)
	if err != nil && connectCode(err) == mqtt.NotAuthorized {
		return deniedWillError{err}
	}
	return err
}

// deniedWillError is the refusal of a client that has logged in, but may not publish its will.
type deniedWillError struct{ error }

func (e deniedWillError) Unwrap() error { return e.error }

// dropDeniedWill applies Config.DropDenied to the error of a login, and reports whether the client is admitted.
func (c *Conn) dropDeniedWill(cn *mqtt.Connect, err error) bool {
	if !c.srv.cfg.DropDenied || !errors.As(err, new(deniedWillError)) {
		return false
	}
	cn.Bridge = c.params.isBridge(cn) // the will may be the only sign of a bridge
	cn.Will = nil
	c.report.droppedUnrouted(droppedWill)
	return true
}

// will encodes a will for the session's shard.
func (cp *connParams) will(w *mqtt.Will) *command.Will {
	m := command.Message{
		Topic: []byte(w.Topic), Payload: w.Payload, Props: w.Props, QoS: w.QoS, Retain: w.Retain,
		HasExpiry: w.HasExpiry, Expiry: w.Expiry, Publisher: cp.ident.ClientID,
	}
	encoded := command.AppendWillListener(m.Append(nil), cp.ident.Listener)
	return &command.Will{Message: cp.withGrant(encoded, m.Topic), DelayS: w.Delay}
}

// established tells the listener that the connection no longer needs a handshake slot.
func (c *Conn) established() {
	if e, ok := c.deps.nc.(interface{ Established() }); ok {
		e.Established()
	}
}

// unsupportedWill refuses a CONNECT whose will has an EMQX-specific topic.
func (cp *connParams) unsupportedWill(err error) error {
	code := mqtt.TopicNameInvalid
	if cp.version != mqtt.V5 {
		code = mqtt.NotAuthorized // the closest return code; without one the client would retry forever
	}
	return ErrRefused(code, "will: "+err.Error())
}
