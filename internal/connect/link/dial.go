package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// Patience bounds the wait for CONNACK or SUBACK. Both may wait for the lease of a lost node to end.
	Patience  = 15 * time.Second
	keepAlive = 10 * time.Second
	// reachWait bounds the TCP handshake, so that a node that is off leaves time for the others.
	reachWait = 4 * time.Second
)

// Dial tries each node once. It begins anywhere, so that sessions spread and a silent node is not always
// first.
func Dial(ctx context.Context, b *config.Broker, opt mqttc.Options) (c *mqttc.Client, err error) {
	opt.Username, opt.Password, opt.TLS = b.Username, b.Password, b.TLSConfig
	opt.Limits.AnyFailureCode = true
	opt.KeepAlive = min(cmp.Or(opt.KeepAlive, keepAlive), keepAlive)
	opt.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		return (&net.Dialer{Timeout: reachWait}).DialContext(ctx, "tcp", addr)
	}
	if b.Old() {
		opt.Version = mqtt.V311
	}
	for _, i := range rand.Perm(len(b.URLs)) {
		opt.URL = b.URLs[i]
		attempt, cancel := context.WithTimeout(ctx, Patience)
		c, err = mqttc.Dial(attempt, opt)
		cancel()
		if err == nil {
			return c, nil
		}
		err = fmt.Errorf("%s: %w", opt.URL, err)
		if refused, ok := errors.AsType[*mqttc.RefusedError](err); ok && !refused.Temporary() {
			if opt.Will != nil && blamesMessage(refused.Code) {
				return nil, sink.Reject(err)
			}
			return nil, sink.Refuse(err)
		}
		if key := keyOfAlert(err); key != "" {
			err = sink.Refuse(fmt.Errorf("%w (check %s)", err, key))
		}
	}
	return nil, err
}

// keyOfAlert names the setting that a TLS alert of the broker objects to. It is empty for other errors.
func keyOfAlert(err error) string {
	alert, ok := errors.AsType[*net.OpError](err)
	if !ok || alert.Op != "remote error" { // crypto/tls does not export the type of a received alert
		return ""
	}
	switch text := alert.Err.Error(); {
	case strings.Contains(text, "certificate"):
		return "tls.cert and tls.key"
	case strings.Contains(text, "application protocol"):
		return "alpn"
	default:
		return ""
	}
}

// Leave says goodbye, so that the last acknowledgements arrive.
func Leave(c *mqttc.Client, code mqtt.ReasonCode) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_ = c.Disconnect(ctx, code) // what does not arrive is repeated
}

// Visit logs in with a random client id and without a lasting session, so it takes over no other connection.
func Visit(ctx context.Context, b *config.Broker, group string, opt mqttc.Options) (*mqttc.Client, error) {
	opt.ClientID, opt.Clean = passingID(group), true
	return Dial(ctx, b, opt)
}

// Probe logs in and leaves.
func Probe(ctx context.Context, b *config.Broker, group string) error {
	c, err := Visit(ctx, b, group, mqttc.Options{})
	if err == nil {
		Leave(c, mqtt.Success)
	}
	return err
}

// passingID is the client id of a connection that keeps no session.
func passingID(group string) string { return fmt.Sprintf("%s.%016x", group, rand.Uint64()) }

// SubackError is a SUBACK that grants no subscription.
type SubackError struct {
	Codes  []mqtt.ReasonCode
	Reason string
}

func (e *SubackError) Error() string { return fmt.Sprintf("%v %s", e.Codes, e.Reason) }

// Subscribe asks for one filter and returns the user properties of SUBACK. Less than the QoS that was asked
// for is a refusal.
func Subscribe(
	ctx context.Context, c *mqttc.Client, f mqtt.SubscribeFilter, props ...mqtt.UserProperty,
) ([]mqtt.UserProperty, error) {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	ack, err := c.SubscribeAnswer(ctx, &mqtt.Subscribe{Filters: []mqtt.SubscribeFilter{f}, UserProps: props})
	switch {
	case err != nil:
		return nil, fmt.Errorf("subscribe to %s: %w", f.Filter, err)
	case len(ack.Codes) != 1 || ack.Codes[0].Failed():
		return nil, sink.Refuse(fmt.Errorf("subscribe to %s: %w", f.Filter, &SubackError{ack.Codes, ack.ReasonString}))
	case byte(ack.Codes[0]) < f.QoS:
		return nil, sink.Refuse(fmt.Errorf("subscribe to %s: the broker grants QoS 0 only", f.Filter))
	}
	return ack.UserProps, nil
}

// Ack acknowledges messages in their order, with one write.
func Ack(c *mqttc.Client, batch []*message.Message) {
	var packets []byte
	for _, m := range batch {
		if id, ok := m.Receipt.(uint16); ok {
			packets = mqtt.AppendAck(packets, c.Version(), mqtt.TypePuback, id, mqtt.Success)
		}
	}
	_ = c.WriteBytes(packets) // the end of the connection is reported by OnClose
}
