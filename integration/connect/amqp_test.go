package connect

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

func TestAMQP(t *testing.T) {
	node, setup := oneNode(t)
	s := startRabbitMQ(t)
	url := "amqp://" + s.addr
	to := func(t *testing.T, keys string) direct { return directTarget(t, s.keys(url, "flotilla", keys)) }

	t.Run("message", func(t *testing.T) {
		m := fixedMessage("\xff")
		m.Add("CC", "small")
		m.Add("unit", "K")
		secure := s.keys("amqps://"+s.tlsAddr, "flotilla", "exchange: amq.topic, tls: {ca: "+s.dir+"/ca.pem}")
		directTarget(t, secure).check(true, "bindings").storeMessages("stored", m)
		to(t, "routing_key: classic").check(true)
		all, err := s.drain(t.Context(), "classic")
		if err != nil || len(all) != 1 {
			t.Fatalf("the queue has %d messages, error %v", len(all), err)
		}
		contains(t, fmt.Sprintln(all[0].MessageId, all[0].DeliveryMode, all[0].Body, all[0].Headers),
			m.ID+" 2 [255] map[topic:a/b unit:K user-CC:small]")
	})

	t.Run("rejections do not multiply other messages", func(t *testing.T) {
		expect := func(queue string, least, most int) {
			t.Helper()
			if all, err := s.drain(t.Context(), queue); len(all) < least || len(all) > most {
				t.Errorf("%s has %d messages, want %d to %d: %v", queue, len(all), least, most, err)
			}
		}
		const outcomes = "stored stored dead stored dead stored"
		largest := strings.Repeat("x", 100_000)
		to(t, "routing_key: q").store(outcomes, "1", "2", largest+"xx", largest, largest+"x", "3")
		expect("q", 4, 4)

		d := to(t, "exchange: amq.topic, routing_key: =payload")
		keys := []string{"a.b", "a.b", "forbidden", "a.b", `"é'`, "a.b"}
		d.store(outcomes, keys...)
		expect("classic", 4, 7) // the first use of a forbidden key can lose the confirms before it
		d.store(outcomes, keys...)
		expect("classic", 4, 4)
	})

	t.Run("failures", func(t *testing.T) {
		to(t, "routing_key: =payload").store("stored dead dead stored", "q", "nowhere", strings.Repeat("k", 256), "q")
		to(t, "routing_key: nowhere").check(false, "no queue 'nowhere'").store("refused", "1")
		to(t, "exchange: missing").check(false, "no exchange 'missing'").store("refused", "1")
		to(t, "exchange: amq.topic, routing_key: b").check(false, "access to topic").store("refused", "1")
		to(t, "exchange: amq.topic, routing_key: =payload").store("dead", "b")
		full := to(t, "routing_key: small")
		full.store("stored", "1")
		full.store("outage", "2")

		d, wide := to(t, "routing_key: q"), fixedMessage("1")
		for _, name := range numbers(0, 3) {
			wide.Add(name, strings.Repeat("x", 60_000))
		}
		d.store("dead", strings.Repeat("x", 100_001))
		d.storeMessages("dead stored", wide, fixedMessage("2"))
		many := fixedMessage("3")
		for _, name := range numbers(0, 8200) {
			many.Add(name, "")
		}
		d.storeMessages("dead", many)

		for reason, login := range map[string][2]string{
			"ACCESS_REFUSED": {url, "idle"}, "password": {url, "unknown"}, "vhost": {url + "/other", "flotilla"},
			"certificate": {"amqps://" + s.tlsAddr, "flotilla"},
		} {
			directTarget(t, s.keys(login[0], login[1], "routing_key: q")).check(false, reason).store("refused", "1")
		}
		absent, _ := freeAddr(t)
		directTarget(t, s.keys("amqp://"+absent+","+url, "flotilla", "routing_key: q")).
			check(false, absent).store("stored", "1")
	})

	t.Run("stream", func(t *testing.T) {
		setup.t = t
		setup.connector("c", "from: %s\nto: none", s.keys(url, "flotilla", "queue: stream"))
		contains(t, setup.command(3, "check", "--online"), "is a stream")
		contains(t, setup.launch("a").expect("c", "refused", 0, 0).Error, "is a stream")
	})

	t.Run("unreadable headers", func(t *testing.T) {
		setup.t = t
		deep := amqp091.Table{}
		for range 40 {
			deep = amqp091.Table{"a": deep}
		}
		must(t, s.publish(t.Context(), "classic", []amqp091.Publishing{
			{Headers: deep, Body: []byte("deep")},
			{Headers: amqp091.Table{"a": make([]any, 8193)}, Body: []byte("long")},
			{Body: []byte("good")},
		}, func(int) {}))
		setup.connector("c", "from: %s\nto: {cluster: {topic: after}}",
			s.keys("amqps://"+s.tlsAddr, "flotilla", "queue: classic, tls: {ca: "+s.dir+"/ca.pem}"))
		seen, in := watch(t, at(node.MQTTAddr()), "after"), setup.start("a")
		eventually(t, "[after=good]", seen)
		in.expect("c", "running", 1, 2)
		in.end(os.Interrupt)
		contains(t, setup.command(0, "dead", "ls", "c"), "AMQP headers")
	})

	t.Run("source", func(t *testing.T) {
		setup.t = t
		from := func(user, queue string) {
			setup.connector("c", "from: %s\nto: {cluster: {topic: out, body: '=[id == user.message_id, topic, user.n]'}}",
				s.keys(url, user, "queue: "+queue))
		}
		fill := func() {
			must(t, s.publish(t.Context(), "classic", []amqp091.Publishing{
				{MessageId: message.NewID(), Headers: amqp091.Table{"n": 7}}, {MessageId: "1"},
			}, func(int) {}))
		}
		fill()
		from("idle", "classic")
		contains(t, setup.command(3, "check", "--online"), "ACCESS_REFUSED")
		from("flotilla", "missing")
		contains(t, setup.command(3, "check", "--online"), "no queue 'missing'")
		from("flotilla", "classic")
		setup.command(0, "check", "--online")
		if all, err := s.drain(t.Context(), "classic"); len(all) != 2 || all[0].Redelivered {
			t.Fatalf("the check has changed the queue: %v, error %v", all, err)
		}

		fill()
		seen, in := watch(t, at(node.MQTTAddr()), "out"), setup.start("a")
		eventually(t, `[out=[false,"classic",null] out=[true,"classic","7"]]`, seen)
		in.end(os.Interrupt)
		if all, err := s.drain(t.Context(), "classic"); len(all) != 0 || err != nil {
			t.Errorf("%d messages were not acknowledged, error %v", len(all), err)
		}
	})
}

func TestAMQPWaitsForTheNodeOfAClassicQueue(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := startRabbitMQ(t)
	home := startRabbitNode(t, "home", s.epmd, s.cookie, "cluster_formation.classic_config.nodes.1 = rabbit@localhost")
	must(t, home.channel(t.Context(), func(ch *amqp091.Channel) error {
		const durable = true
		_, err := ch.QueueDeclare("remote", durable, false, false, false, nil)
		return cmp.Or(err, ch.QueueBind("remote", "key", "amq.direct", false, nil))
	}))
	url := "amqp://" + s.addr
	byName := directTarget(t, s.keys(url, "flotilla", "routing_key: =payload"))
	byBinding := directTarget(t,
		s.keys(url+",amqp://"+home.addr, "flotilla", "exchange: amq.direct, routing_key: =payload"))
	byName.store("stored dead", "remote", "nowhere")
	byBinding.store("stored dead", "key", "nowhere")
	byBinding.Close() // it may be connected to either node

	home.end(os.Kill)
	eventually(t, "true", func() any {
		err := s.channel(t.Context(), func(ch *amqp091.Channel) error {
			_, err := ch.QueueDeclarePassive("remote", false, false, false, false, nil)
			return err
		})
		return strings.Contains(fmt.Sprint(err), "is down")
	})
	byName.store("outage stored", "remote", "classic")
	byName.store("dead dead stored", "nowhere", "classic\n", "classic")
	byBinding.store("outage", "key")
}
