package config

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/router"
)

// AMQP is a broker or cluster that speaks AMQP 0-9-1, such as RabbitMQ.
type AMQP struct {
	// A comma-separated list of node URLs, each `amqp://HOST:PORT/VHOST` or `amqps://HOST:PORT/VHOST`. The default
	// virtual host is `/`. Without `username`, the client certificate is the login (SASL EXTERNAL).
	URL   string `yaml:"url"`
	Login `yaml:",inline"`

	URLs []string `yaml:"-"`
}

func (a *AMQP) check(k *checker, key string) {
	a.Login.check(k, key)
	external := a.Username+a.PasswordFile == "" && a.TLS != nil && a.TLS.CertFile != ""
	k.need(external || a.Username != "" && a.PasswordFile != "",
		"%s: give username and password_file, or tls.cert", key)
	for raw := range strings.SplitSeq(a.URL, ",") {
		u, err := url.Parse(strings.TrimSpace(raw))
		ok := err == nil && (u.Scheme == "amqp" || u.Scheme == "amqps") && u.Hostname() != "" && u.User == nil &&
			u.RawQuery+u.Fragment == ""
		if !k.need(ok, "%s.url: give amqp://HOST:PORT/VHOST or amqps://, and use username and password_file", key) {
			return
		}
		_, err = strconv.ParseUint(cmp.Or(u.Port(), "5672"), 10, 16)
		k.need(err == nil, "%s.url: %s is not a valid port", key, u.Port())
		k.need(a.TLS == nil || u.Scheme == "amqps", "%s.tls needs amqps", key)
		a.URLs = append(a.URLs, u.String())
	}
}

// ToAMQP publishes each message to an exchange.
type ToAMQP struct {
	AMQP `yaml:",inline"`
	// The exchange, which must already exist. If unset, the default exchange, whose routing keys are queue names.
	Exchange string `yaml:"exchange"`
	// The routing key, at most 255 bytes. With `exchange`, the default is the topic with a dot for each slash.
	RoutingKey *rule.Value `yaml:"routing_key"`
	// The text that replaces each dot of the topic in the default routing key, so that one level stays one word.
	// If unset, it is `/`, with which different topics keep different keys. `.` keeps the dots.
	ReplaceDots *string `yaml:"replace_dots"`
	// Replaces the payload. A string is sent unchanged, and any other value as JSON.
	Body *rule.Value `yaml:"body"`
}

func (t *ToAMQP) values() []*rule.Value { return []*rule.Value{t.RoutingKey, t.Body} }

func (t *ToAMQP) check(k *checker) {
	t.AMQP.check(k, "to.amqp")
	key, constant := t.RoutingKey.Constant()
	k.need(t.Exchange != "" || key != "" || t.RoutingKey != nil && !constant,
		"to.amqp: give exchange, or the name of a queue as routing_key")
	k.need(!strings.HasPrefix(t.Exchange, "="), "to.amqp.exchange cannot be an expression: use routing_key")
	if with := t.ReplaceDots; with != nil {
		k.need(t.RoutingKey == nil, "to.amqp.replace_dots has no effect with routing_key: use replace() in its expression")
		k.need(*with == "." || len(*with) <= 16 && !strings.ContainsAny(*with, ".*#="),
			"to.amqp.replace_dots: give at most 16 bytes without .*#=, such as /, or a single dot to keep the dots")
	}
	k.need(max(len(t.Exchange), len(key)) <= 255, "to.amqp: exchange and routing_key have at most 255 bytes")
}

// FromAMQP consumes a queue.
type FromAMQP struct {
	AMQP `yaml:",inline"`
	// The classic or quorum queue, which must already exist. Rules see its name as `topic`, so the name cannot
	// contain `+` or `#`.
	Queue string `yaml:"queue"`
}

func (c *Connector) checkAMQPSource(k *checker) {
	f := c.From.AMQP
	f.check(k, "from.amqp")
	k.need(c.From.MQTT == nil && c.From.Kafka == nil, "from: give one source")
	k.need(!c.Retained, "retained: AMQP has no retained messages")
	k.need(len(c.Leave) == 0, "leave: AMQP has no filters")
	k.need(router.CheckTopic([]byte(f.Queue), 255, 0) == nil && f.Queue == message.Line(f.Queue),
		"from.amqp.queue: give a name of 1 to 255 bytes without + and #")
}
