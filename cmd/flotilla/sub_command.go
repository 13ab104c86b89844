package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// reconnectPause is how long sub waits before it connects again.
const reconnectPause = 500 * time.Millisecond

func (a *app) subCommand() *cli.Command {
	return &cli.Command{
		Name: "sub", Usage: "subscribe and print messages", Category: categoryMQTT,
		Description: "The command reconnects if it loses the connection. With --session-expiry and a fixed client\n" +
			"ID, the broker queues QoS 1 and 2 messages in the meantime.\n\n" +
			"With --answer, it works on a queue with explicit answers. Before it exits, it unsubscribes\n" +
			"from its shared subscriptions and releases the jobs that it has not printed.\n\n" +
			"  flotilla sub -t 'plant/#' -q 1 -v\n" +
			"  flotilla sub -t plant/7 -C 1 -W 5s\n" +
			"  flotilla sub -t 'plant/#' -q 1 -i recorder --session-expiry 1h -o json >> plant.jsonl\n" +
			"  flotilla sub -t '$share/work/jobs/#' -q 1 -C 1 --answer done\n" +
			"  flotilla sub -b mqtt-sn://127.0.0.1:1884 -t 'plant/#' -q 1 --sleep 30s",
		Flags: withSNFlags(mqttFlags(
			&cli.StringSliceFlag{Name: "topic", Aliases: []string{"t"}, Usage: "`FILTER`: topic filter to " +
				"subscribe to; required without --topic-id, may be repeated"},
			qosFlag(defaultQoS),
			&cli.StringFlag{Name: "id", Aliases: []string{"i"}, Usage: "`ID`: MQTT client ID"},
			&cli.IntFlag{Name: "count", Aliases: []string{"C"}, Usage: "`N`: exit after this many messages; 0 means no limit"},
			&cli.StringFlag{Name: "wait", Aliases: []string{"W"}, Usage: "`TIME`: exit after this long, " +
				"with code 7 if fewer than --count messages arrived"},
			&cli.StringFlag{Name: "session-expiry", Usage: "`TIME`: use a persistent session that expires " +
				"this long after a disconnect; for no expiry, pass the word never"},
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "text", Usage: "`FORMAT`: output format: " +
				"text, or json for one object per line"},
			&cli.BoolFlag{Name: "verbose", Aliases: []string{"v"}, Usage: "print the topic before the payload"},
			&cli.BoolFlag{Name: "no-retained", Usage: "do not receive stored retained messages (MQTT 5)"},
			&cli.StringFlag{Name: "answer", Usage: "`PAYLOAD`: answer each job after printing it, such as with done; " +
				"with MQTT 3, the line with the answer topic is not printed"},
		),
			&cli.StringSliceFlag{Name: "topic-id", Usage: "`N`: subscribe to this predefined topic ID, which is printed " +
				"as #N; may be repeated (MQTT-SN)"},
			&cli.StringFlag{Name: "sleep", Usage: "`TIME`: sleep, and wake at this interval to receive the queued " +
				"messages (MQTT-SN)"},
		),
		Action: action(0, 0, a.sub),
	}
}

// subRun is a sub in progress. Its fields are the reader's while a client is
// open.
type subRun struct {
	app     *app
	filters []mqtt.SubscribeFilter
	opt     mqttc.Options
	urls    []string
	sn      *snSub // nil unless the brokers speak MQTT-SN
	count   int    // 0: no end
	format  string
	verbose bool
	answer  string // the payload of --answer, or empty
	escape  bool   // whether the output is a terminal
	// subscribed says that the broker's session has the filters.
	subscribed bool

	mu      sync.Mutex
	held    map[uint16]bool // under mu: QoS 2 packet ids that were printed and await PUBREL
	printed int
	failed  error         // of printing
	reached chan struct{} // closed when count is reached or printing failed
}

func (a *app) sub(c *cli.Context) error {
	s, patience, err := a.newSub(c)
	if err != nil {
		return err
	}
	ctx := c.Context
	if patience > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, patience)
		defer cancel()
	}
	if s.sn != nil {
		err = s.sn.run(ctx)
	} else {
		err = s.run(ctx)
	}
	switch {
	case s.failed != nil:
		return failf(exitFailed, "print: %w", s.failed)
	case err == nil:
		return nil
	case c.Context.Err() != nil:
		return c.Context.Err()
	case ctx.Err() != nil:
		if s.count > 0 {
			return failf(exitTimeout, "received %d of %d messages in %s", s.printed, s.count, patience)
		}
		return nil // -W alone says how long to listen
	default:
		return err
	}
}

func (a *app) newSub(c *cli.Context) (s *subRun, patience time.Duration, err error) {
	s = &subRun{app: a, count: c.Int("count"), format: c.String("output"), verbose: c.Bool("verbose"), reached: make(chan struct{}), held: map[uint16]bool{}}
	s.escape = terminal(a.out)
	if err := applyContext(c, "broker", true); err != nil {
		return nil, 0, err
	}
	gateways, err := snGatewaysOf(c)
	if err != nil {
		return nil, 0, err
	}
	if gateways == nil {
		if s.urls, err = brokers(c); err != nil {
			return nil, 0, err
		}
		if s.opt, err = mqttOptions(c); err != nil {
			return nil, 0, err
		}
	}
	qos, err := qosOf(c)
	if err != nil {
		return nil, 0, err
	}
	if len(c.StringSlice("topic")) == 0 && !c.IsSet("topic-id") {
		return nil, 0, &codedError{code: exitUsage, err: errors.New("sub needs a topic filter: -t FILTER"), usage: "flotilla sub"}
	}
	if s.format != "text" && s.format != "json" {
		return nil, 0, usagef("--output %s: use text or json", s.format)
	}
	for _, f := range c.StringSlice("topic") {
		if err := router.CheckFilter(f, 0, 0); err != nil { // the broker may have lower limits
			return nil, 0, usagef("-t %q: %w", f, err)
		}
		sf := mqtt.SubscribeFilter{Filter: f, QoS: qos}
		if c.Bool("no-retained") {
			sf.RetainHandling = 2
		}
		s.filters = append(s.filters, sf)
	}
	if patience, err = timeFlag(c, "wait"); err != nil {
		return nil, 0, err
	}
	expiry, err := seconds(c, "session-expiry")
	if err != nil {
		return nil, 0, err
	}
	if expiry > 0 && c.String("id") == "" {
		return nil, 0, usagef("--session-expiry needs a fixed client ID: -i ID")
	}
	s.opt.ClientID, s.opt.SessionExpiry, s.opt.Clean = c.String("id"), expiry, expiry == 0
	s.opt.Session, s.opt.OnMessage, s.opt.OnPacket, s.opt.ManualAck = mqttc.NewSession(), s.onMessage, s.onPacket, true
	if s.answer, err = answerFlag(c, gateways != nil); err == nil && gateways != nil {
		s.sn, err = newSNSub(c, s, gateways)
	}
	return s, patience, err
}

// timeFlag reads a time; a bare number is seconds.
func timeFlag(c *cli.Context, name string) (time.Duration, error) {
	text := c.String(name)
	if text == "" {
		return 0, nil
	}
	if last := text[len(text)-1]; last >= '0' && last <= '9' && text != "0" {
		text += "s"
	}
	d, err := config.ParseDuration(text)
	if err != nil {
		return 0, usagef("--%s: %w", name, err)
	}
	return d, nil
}

// run connects, subscribes and waits, again and again.
func (s *subRun) run(ctx context.Context) error {
	for first := true; ; first = false {
		err := s.once(ctx)
		if err == nil || ctx.Err() != nil {
			if err == nil {
				return nil
			}
			return ctx.Err()
		}
		var refused *mqttc.RefusedError
		var coded *codedError
		if first && !errors.Is(err, mqttc.ErrLost) || errors.As(err, &refused) && !refused.Temporary() || errors.As(err, &coded) {
			return err
		}
		fmt.Fprintf(escaped(s.app.errOut), "flotilla: %s: reconnecting\n", err)
		t := time.NewTimer(reconnectPause)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
		}
	}
}

// once lives for one connection. It returns nil when the count is reached.
func (s *subRun) once(ctx context.Context) error {
	opt, answers := s.opt, &answerer{sub: s, wake: make(chan struct{}, 1)}
	if s.answer != "" {
		opt.OnMessage = answers.onMessage
	}
	c, err := dialFirst(ctx, s.urls, opt)
	if err != nil {
		return err
	}
	if !c.SessionPresent() {
		s.forget()
		s.subscribed = false
	}
	if !s.subscribed {
		if err := s.subscribe(ctx, c); err != nil {
			_ = c.Close() // err says more
			return err
		}
		s.subscribed = true
	}
	if s.answer != "" {
		if err := answers.run(ctx, c); err != nil {
			return err
		}
	}
	select {
	case <-s.reached:
		return s.leave(c)
	case <-ctx.Done():
		_ = s.leave(c)
		return ctx.Err()
	case <-c.Done():
		select {
		case <-s.reached:
			if s.opt.Clean { // nobody waits for an acknowledgement
				return nil
			}
		default:
		}
		return c.Err()
	}
}

// subscribe is also for a session that is there: an earlier command may have asked for something else, or an
// earlier connection may have been lost before SUBSCRIBE arrived. What it has already brings no retained
// messages again, where the protocol can say so.
func (s *subRun) subscribe(ctx context.Context, c *mqttc.Client) error {
	filters := slices.Clone(s.filters)
	for i := range filters {
		if c.SessionPresent() && c.Version() == mqtt.V5 {
			filters[i].RetainHandling = max(filters[i].RetainHandling, 1)
		}
	}
	ack, err := c.SubscribeAnswer(ctx, &mqtt.Subscribe{Filters: filters})
	if err != nil {
		return err
	}
	for i, code := range ack.Codes {
		if code.Failed() {
			return brokerRefused("the filter "+filters[i].Filter, code, ack.ReasonString)
		}
	}
	return nil
}

// settleTime is how long sub waits for the end of QoS 2 handshakes.
const settleTime = 2 * time.Second

// leave disconnects after the last message was acknowledged.
func (s *subRun) leave(c *mqttc.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), mqttDialTimeout)
	defer cancel()
	s.settle(ctx, c)
	if err := c.Ping(ctx); err == nil { // the acknowledgements are on their way then
		_ = c.Disconnect(ctx, mqtt.Success) // all was printed
	}
	return c.Close()
}

// settle waits until no printed QoS 2 message awaits its PUBREL.
func (s *subRun) settle(ctx context.Context, c *mqttc.Client) {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	poll := time.NewTicker(2 * time.Millisecond)
	defer poll.Stop()
	for s.holding() > 0 {
		select {
		case <-ctx.Done():
			return
		case <-c.Done():
			return
		case <-poll.C:
		}
	}
}

func (s *subRun) holding() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.held)
}

// onMessage prints a message and acknowledges it: what was not printed stays
// in a durable session. It runs on the client's reader.
func (s *subRun) onMessage(c *mqttc.Client, p *mqtt.Publish) {
	if p.QoS == 2 && s.holds(p.PacketID) {
		_ = c.Ack(p.QoS, p.PacketID, mqtt.Success) // a lost connection brings it again
		return
	}
	s.print(p, func() {
		if p.QoS == 2 {
			s.hold(p.PacketID, true)
		}
		if p.QoS > 0 {
			_ = c.Ack(p.QoS, p.PacketID, mqtt.Success)
		}
	})
}

// print prints a message unless the command has finished. If it did, it calls printed before it reports that the
// count is reached.
func (s *subRun) print(p *mqtt.Publish, printed func()) {
	if s.failed != nil || (s.count > 0 && s.printed >= s.count) {
		return
	}
	if s.format == "json" {
		s.failed = printJSON(s.app.out, p)
	} else {
		s.failed = s.printText(p)
	}
	if s.failed == nil {
		s.printed++
		printed()
	}
	if s.failed != nil || s.printed == s.count {
		close(s.reached)
	}
}

// onPacket sees when a QoS 2 packet id is free for another message.
func (s *subRun) onPacket(_ *mqttc.Client, p mqtt.Packet) bool {
	if rel, ok := p.(*mqtt.Pubrel); ok {
		s.hold(rel.PacketID, false)
	}
	return false
}

func (s *subRun) hold(id uint16, held bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if held {
		s.held[id] = true
		return
	}
	delete(s.held, id)
}

func (s *subRun) holds(id uint16) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held[id]
}

// forget is for a session that the broker does not know any more.
func (s *subRun) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.held)
}

func (s *subRun) printText(p *mqtt.Publish) error {
	line := make([]byte, 0, len(p.Topic)+len(p.Payload)+2)
	if s.verbose {
		line = append(append(line, p.Topic...), ' ')
	}
	line = append(append(line, p.Payload...), '\n')
	if s.escape {
		line = []byte(printableText(line))
	}
	_, err := s.app.out.Write(line)
	return err
}

// printedMessage is a line of sub -o json.
type printedMessage struct {
	Topic         string         `json:"topic"`
	Payload       *string        `json:"payload,omitempty"`
	PayloadBase64 *string        `json:"payload_base64,omitempty"`
	QoS           byte           `json:"qos"`
	Retain        bool           `json:"retain"`
	Dup           bool           `json:"dup"`
	ExpiryS       *uint32        `json:"expiry_s,omitempty"`
	Properties    map[string]any `json:"properties,omitempty"`
	ReceivedAt    time.Time      `json:"received_at"`
}

func printJSON(w io.Writer, p *mqtt.Publish) error {
	m := printedMessage{Topic: string(p.Topic), QoS: p.QoS, Retain: p.Retain, Dup: p.Dup, ReceivedAt: time.Now().UTC()}
	text := string(p.Payload)
	if utf8.ValidString(text) {
		m.Payload = &text
	} else {
		text = base64.StdEncoding.EncodeToString(p.Payload)
		m.PayloadBase64 = &text
	}
	if p.HasExpiry {
		expiry := p.Expiry
		m.ExpiryS = &expiry
	}
	m.Properties = printedProperties(p.Props)
	enc := json.NewEncoder(escapedJSON(w))
	enc.SetEscapeHTML(false)
	return enc.Encode(m)
}

func printedProperties(wire []byte) map[string]any {
	props, err := mqtt.ParseMessageProps(wire)
	if err != nil || len(wire) == 0 {
		return nil // the codec has checked them already
	}
	out := map[string]any{}
	if props.PayloadIsUTF8 {
		out["payload_is_utf8"] = true
	}
	if props.ContentType != "" {
		out["content_type"] = props.ContentType
	}
	if props.ResponseTopic != "" {
		out["response_topic"] = props.ResponseTopic
	}
	if props.Correlation != nil {
		out["correlation_data_base64"] = base64.StdEncoding.EncodeToString(props.Correlation)
	}
	if len(props.UserProperties) > 0 {
		user := make([][2]string, len(props.UserProperties))
		for i, u := range props.UserProperties {
			user[i] = [2]string{u.Key, u.Value}
		}
		out["user"] = user
	}
	return out
}
