package connect

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

// rabbitMQ is a server with rabbitDefinitions.
type rabbitMQ struct {
	*process
	addr, tlsAddr, dir string
	// epmd and cookie are what another node needs to join.
	epmd, cookie string
}

const rabbitDefinitions = `{
"vhosts": [{"name": "/"}],
"users": [{"name": "flotilla", "password": "secret", "tags": ""}, {"name": "idle", "password": "secret", "tags": ""}],
"permissions": [
  {"user": "flotilla", "vhost": "/", "configure": "^remote$", "write": ".*", "read": ".*"},
  {"user": "idle", "vhost": "/", "configure": "^$", "write": "^$", "read": "^$"}],
"topic_permissions": [{"user": "flotilla", "vhost": "/", "exchange": "amq.topic", "write": "^a", "read": ".*"}],
"queues": [
  {"name": "q", "vhost": "/", "durable": true, "auto_delete": false, "arguments": {"x-queue-type": "quorum"}},
  {"name": "stream", "vhost": "/", "durable": true, "auto_delete": false, "arguments": {"x-queue-type": "stream"}},
  {"name": "classic", "vhost": "/", "durable": true, "auto_delete": false, "arguments": {}},
  {"name": "small", "vhost": "/", "durable": true, "auto_delete": false,
   "arguments": {"x-max-length": 1, "x-overflow": "reject-publish"}}],
"bindings": [{"source": "amq.topic", "vhost": "/", "destination": "classic", "destination_type": "queue",
  "routing_key": "a.b", "arguments": {}}]
}`

// startEPMD starts Erlang's port mapper. The one that Erlang would start listens on all interfaces and never exits.
func startEPMD(t *testing.T) (port string) {
	addr, port := freeAddr(t)
	p := &process{argv: []string{tool(t, "epmd", "rabbitmq-server"), "-address", "127.0.0.1", "-port", port}}
	p.ready = func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	}
	p.run(t)
	return port
}

func startRabbitMQ(t *testing.T) *rabbitMQ {
	definitions := write(t, t.TempDir()+"/definitions.json", rabbitDefinitions)
	return startRabbitNode(t, "rabbit", startEPMD(t), rand.Text(), "load_definitions = "+definitions)
}

// startRabbitNode needs a setting that loads the definitions or names a cluster that has them.
func startRabbitNode(t *testing.T, name, epmd, cookie, setting string) *rabbitMQ {
	server := tool(t, "/usr/lib/rabbitmq/bin/rabbitmq-server", "rabbitmq-server") // the one on the PATH changes the user
	s := &rabbitMQ{dir: t.TempDir(), epmd: epmd, cookie: cookie}
	s.process = &process{argv: []string{server}, ownSession: true}
	s.addr, _ = freeAddr(t)
	s.tlsAddr, _ = freeAddr(t)
	write(t, s.dir+"/password", "secret\n")
	must(t, os.WriteFile(s.dir+"/.erlang.cookie", []byte(cookie), 0o400))
	harness.WriteCertificate(t, s.dir+"/ca.pem", s.dir+"/cert.pem", s.dir+"/key.pem")
	settings := write(t, s.dir+"/rabbitmq.conf", fmt.Sprintf(`listeners.tcp.1 = %s
listeners.ssl.1 = %s
ssl_options.certfile = %[3]s/cert.pem
ssl_options.keyfile = %[3]s/key.pem
max_message_size = 100000
%[4]s
`, s.addr, s.tlsAddr, s.dir, setting))
	s.env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + s.dir, "LANG=C.UTF-8", "ERL_CRASH_DUMP_SECONDS=0",
		"RUNNING_UNDER_SYSTEMD=true", // the script replaces itself with the server, so a kill reaches it
		"ERL_EPMD_PORT=" + epmd, "ERL_EPMD_ADDRESS=127.0.0.1",
		"ERL_FLAGS=-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
		// A node that already has its name skips RabbitMQ's port check, which listens on all interfaces.
		"RABBITMQ_NODENAME=" + name + "@localhost", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-sname " + name + "@localhost",
		"RABBITMQ_CONFIG_FILE=" + settings, "RABBITMQ_CONF_ENV_FILE=" + s.dir + "/none",
		"RABBITMQ_SCHEDULER_BIND_TYPE=u", // by default, all servers would be pinned to the same cores
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + write(t, s.dir+"/plugins", "[].\n"),
		"RABBITMQ_MNESIA_BASE=" + s.dir + "/data", "RABBITMQ_LOG_BASE=" + s.dir, "RABBITMQ_LOGS=-",
	}
	if os.Getenv("FLOTILLA_CONNECT_BENCH") == "" { // on a busy machine, several schedulers mostly wait for each other
		s.env = append(s.env, "ERL_ZFLAGS=+S 1:1 +SDcpu 1:1 +SDio 1")
	}
	s.ready = func(ctx context.Context) error {
		return s.channel(ctx, func(ch *amqp091.Channel) error {
			_, err := ch.QueueDeclarePassive("q", false, false, false, false, nil)
			return err
		})
	}
	s.run(t)
	return s
}

// channel calls use with a new connection.
func (s *rabbitMQ) channel(ctx context.Context, use func(*amqp091.Channel) error) error {
	conn, err := amqp091.Dial("amqp://flotilla:secret@" + s.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	return use(ch)
}

// drain consumes a queue up to a marker that it publishes first.
func (s *rabbitMQ) drain(ctx context.Context, queue string) (all []amqp091.Delivery, err error) {
	ctx, cancel := context.WithTimeout(ctx, harness.Patience)
	defer cancel()
	err = s.channel(ctx, func(ch *amqp091.Channel) error {
		if err := ch.PublishWithContext(ctx, "", queue, false, false, amqp091.Publishing{Type: "end"}); err != nil {
			return err
		}
		deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
		if err != nil {
			return err
		}
		for d := range deliveries {
			if d.Type == "end" { // later messages return to the queue
				return errors.Join(d.Ack(true), ch.Close())
			}
			if all = append(all, d); len(all)%500 == 0 { // a quorum queue stops at 2,000 unacknowledged messages
				if err := d.Ack(true); err != nil {
					return err
				}
			}
		}
		return amqp091.ErrClosed
	})
	return all, err
}

// publish calls confirmed for each message that the queue has stored.
func (s *rabbitMQ) publish(ctx context.Context, queue string, all []amqp091.Publishing, confirmed func(int)) error {
	return s.channel(ctx, func(ch *amqp091.Channel) error {
		confirms, err := ch.NotifyPublish(make(chan amqp091.Confirmation, len(all))), ch.Confirm(false)
		for i := 0; i < len(all) && err == nil; i++ {
			all[i].DeliveryMode = amqp091.Persistent
			err = ch.PublishWithContext(ctx, "", queue, false, false, all[i])
		}
		for i := 0; i < len(all) && err == nil; i++ {
			if c := <-confirms; c.Ack {
				confirmed(i)
			}
		}
		return err
	})
}

// keys returns the key from or to of a connector.
func (s *rabbitMQ) keys(url, user, more string) string {
	return fmt.Sprintf("{amqp: {url: %q, username: %s, password_file: %s/password, %s}}", url, user, s.dir, more)
}

func (l *lane) toAMQP(t *testing.T) {
	s := startRabbitMQ(t)
	url := "amqp://" + l.through(t, s.addr)
	l.to = s.keys(url, "flotilla", "routing_key: q")
	l.rejecting = s.keys(url, "flotilla", "routing_key: "+ifPoisoned(`"nowhere"`, `"q"`))
	l.server, l.crash = s.process, s.crash
	l.read = func(ctx context.Context) ([]arrival, error) {
		all, err := s.drain(ctx, "q")
		for _, d := range all {
			l.seen.add(arrival{numberOf(d.Body), d.MessageId})
		}
		return l.seen.all(), err
	}
}

func (l *lane) fromAMQP(t *testing.T) {
	s := startRabbitMQ(t)
	l.from, l.crash, l.stream = s.keys("amqp://"+l.through(t, s.addr), "flotilla", "queue: q"), s.crash, &stream{}
	l.stream.send = func(ctx context.Context, _ int, numbers []int) {
		var all []amqp091.Publishing
		for _, n := range numbers {
			all = append(all, amqp091.Publishing{MessageId: message.NewID(), Body: payloadOf(n)})
		}
		if len(all) > 0 && s.publish(ctx, "q", all, func(i int) { l.stream.acknowledged.add(numbers[i]) }) != nil {
			harness.Pause(ctx, 500*time.Millisecond)
		}
	}
	l.toCluster(t)
	l.rejecting = "{cluster: {topic: " + ifPoisoned("nil", `"out/from-amqp"`) + "}}"
}
