package connect

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// picky is a target that fails one message in a hundred, and all of them while it is down, with an error that
// the connector does not know.
type picky struct {
	to   string
	down atomic.Bool
	seen list[int]
	// read replaces seen for a target with its own storage, and setDown is called when down changes.
	read    func() []int
	setDown func(bool)
}

func poisoned(n int) bool { return n%100 == 3 }

var numberTag = regexp.MustCompile(`no-(\d+)-`)

// tagged returns the numbers of the messages in a request, whatever its format is.
func tagged(data []byte) (all []int) {
	for _, match := range numberTag.FindAllSubmatch(data, -1) {
		n, _ := strconv.Atoi(string(match[1])) // it has only digits
		all = append(all, n)
	}
	return all
}

func (p *picky) accepts(request []byte) bool {
	numbers := tagged(request)
	if p.down.Load() || slices.ContainsFunc(numbers, poisoned) {
		return false
	}
	p.seen.add(numbers...)
	return true
}

func (p *picky) postgres(t *testing.T) {
	db := startPostgres(t)
	db.sql("create table t (body text)")
	db.sql("create table state as select false as down")
	db.sql(`create function picky() returns trigger language plpgsql as $$ begin
		if split_part(new.body, '-', 2)::int % 100 = 3 or (select down from state) then
		raise exception using errcode = 'ZZ123'; end if; return new; end $$`)
	db.sql("create trigger picky before insert on t for each row execute function picky()")
	p.to = fmt.Sprintf("{postgres: {url: %q, table: t, row: {body: =payload}}}", postgresURL(db.addr))
	p.read = func() []int { return tagged(fmt.Append(nil, db.sql("select body from t"))) }
	p.setDown = func(down bool) { db.sql(fmt.Sprint("update state set down = ", down)) }
}

func (p *picky) http(t *testing.T, batched bool) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err != nil || !p.accepts(body) {
			w.WriteHeader(599)
		}
	}))
	t.Cleanup(server.Close)
	p.to = fmt.Sprintf("{http: {url: %q, batched: %t}}", server.URL, batched)
}

// influx is behind a proxy that closes the connection: every status of InfluxDB has a known meaning.
func (p *picky) influx(t *testing.T) {
	db := startInflux(t)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: db.addr})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || !p.accepts(body) {
			panic(http.ErrAbortHandler)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	p.to = fmt.Sprintf("{influx: {url: %q, database: plant, measurement: m, fields: {v: =payload}}}", server.URL)
	p.read = func() []int {
		rows, err := db.query(t.Context(), "select v from m")
		must(t, err)
		return tagged(fmt.Append(nil, rows))
	}
}

func (p *picky) kafka(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(4, "out"))
	must(t, err)
	t.Cleanup(c.Close)
	c.Fault(kfake.Fault{
		Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.UnknownServerError, Count: -1,
		When: func(r kmsg.Request) bool { return !p.accepts(r.AppendTo(nil)) },
	})
	p.to = fmt.Sprintf("{kafka: {brokers: [%q], topic: out, compression: none}}", c.ListenAddrs()[0])
	consumer := kafkaClient(t, c.ListenAddrs()[0])
	var all []int
	p.read = func() []int {
		consumer.AddConsumeTopics("out")
		poll(t.Context(), consumer, func(r *kgo.Record) { all = append(all, tagged(r.Value)...) })
		return all
	}
}

func (p *picky) mqtt(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go p.serveMQTT(conn) // it ends with the connector
		}
	}()
	p.to = fmt.Sprintf("{mqtt: {url: %q}}", listener.Addr())
}

func (p *picky) serveMQTT(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	for reader := mqtt.NewReader(conn, mqtt.DefaultLimits()); ; {
		packet, _ := reader.Next() // nil after an error
		var reply mqtt.Packet
		switch packet := packet.(type) {
		case *mqtt.Connect:
			reply = &mqtt.Connack{}
		case *mqtt.Pingreq:
			reply = &mqtt.Pingresp{}
		case *mqtt.Publish:
			ack := &mqtt.Puback{PacketID: packet.PacketID}
			if !p.accepts(packet.Payload) {
				ack.Code = mqtt.UnspecifiedError
			}
			reply = ack
		}
		if reply == nil || mqtt.WritePacket(conn, reader.Version(), reply) != nil {
			return
		}
	}
}

func distinct(numbers []int) []int { return slices.Compact(slices.Sorted(slices.Values(numbers))) }

// TestPoisonMessages: exactly the failing messages become dead letters, and an outage with the same error
// adds none. The targets file and cluster have no unknown errors.
func TestPoisonMessages(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*picky, *testing.T){
		"postgres": (*picky).postgres, "influx": (*picky).influx, "kafka": (*picky).kafka, "mqtt": (*picky).mqtt,
		"mariadb":      (*picky).mariaDB,
		"http":         func(p *picky, t *testing.T) { p.http(t, false) },
		"http-batched": func(p *picky, t *testing.T) { p.http(t, true) },
	} {
		t.Run(name, func(t *testing.T) {
			node, s := oneNode(t)
			p := &picky{setDown: func(bool) {}}
			p.read = p.seen.all
			start(p, t)
			s.connector("c", "from: in/+\npayload: text\nto: %s", p.to)
			p.prove(t, node.MQTTAddr(), s.start("a"))
		})
	}
}

func (p *picky) prove(t *testing.T, addr string, in *instance) {
	total := harness.Sized(t, "FLOTILLA_CONNECT_MESSAGES", 200, 10_000)
	outage := time.Duration(harness.Sized(t, "FLOTILLA_CONNECT_OUTAGE_SECONDS", 0, 120)) * time.Second
	var letters list[int]
	subscribe(t, at(addr), "$dead/c/#", func(m *message.Message) { letters.add(tagged(m.Payload)...) })
	var good, bad []int
	sendRange := func(from, to int) {
		var all []*mqtt.Publish
		for n := from; n < to; n++ {
			topic, payload := fmt.Append(nil, "in/", n%7), fmt.Appendf(nil, "no-%d-", n)
			if all = append(all, &mqtt.Publish{Topic: topic, Payload: payload, QoS: 1}); poisoned(n) {
				bad = append(bad, n)
			} else {
				good = append(good, n)
			}
		}
		send(t, mqttc.Options{URL: addr}, all...)
	}
	sendRange(0, total)
	for done := 0; done < len(bad); done += 5 { // each step gets the whole timeout
		eventually(t, "true", func() any { return len(letters.all()) > done })
	}
	before := in.expect("c", "running", len(good), len(bad))

	p.down.Store(true)
	p.setDown(true)
	sendRange(total+10, total+60)
	eventually(t, "true", func() any { return in.row("c").Failures > before.Failures+12 })
	harness.Pause(t.Context(), outage)
	p.down.Store(false)
	p.setDown(false)

	in.expect("c", "running", len(good), len(bad))
	eventually(t, fmt.Sprint(bad), func() any { return distinct(letters.all()) })
	eventually(t, fmt.Sprint(good), func() any { return distinct(p.read()) })
	t.Logf("%d stored, %d duplicates, %d dead letters", len(good), len(p.read())-len(good), len(bad))
}
