package connect

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// example returns a file of deploy/connect with other addresses and other places of secrets.
func example(t *testing.T, name string, pairs ...string) string {
	text, err := os.ReadFile("../../deploy/connect/" + name + ".yaml")
	must(t, err)
	for pair := range slices.Chunk(pairs, 2) {
		if !bytes.Contains(text, []byte(pair[0])) {
			t.Fatalf("%s.yaml has no %s", name, pair[0])
		}
	}
	return strings.NewReplacer(pairs...).Replace(string(text))
}

// secureNode has TLS, users, and the access rules of docs/connect.md. It returns the way in for devices.
func secureNode(t *testing.T, s *setup) *config.Broker {
	ca, cert, key := s.dir+"/trusted/ca.pem", s.dir+"/cert.pem", s.dir+"/key.pem"
	s.file("trusted/ca.pem", "")
	harness.WriteCertificate(t, ca, cert, key)
	addr, _ := freeAddr(t)
	node := harness.Start(t, harness.Options{Flags: []string{"--config", s.file("node.yaml", fmt.Sprintf(
		"version: 1\nlisteners: [{name: tls, addr: %q, tls: {cert: %q, key: %q}}]\n", addr, cert, key))}}).Nodes[0]
	for _, name := range []string{"connect", "device"} {
		harness.MustCommand(t, node, "user", "add", name, "--password-file", s.file("mqtt", "a long password\n"))
	}
	harness.MustCommand(t, node, "acl", "apply", "--default", "deny", s.file("acl.yaml", `rules:
  - {allow: all, topics: ["#"]}
  - {allow: all, users: [connect], topics: ["$dead/#", "$connect/#"]}
`))
	s.env = append(s.env, "SSL_CERT_DIR="+s.dir+"/trusted")
	absent, _ := freeAddr(t)
	s.file("connect.yaml", example(t, "connect", "n1:8883", absent, "n2:8883", addr, "/run/secrets", s.dir))
	b := at(node.MQTTAddr())
	b.Username, b.Password = "device", []byte("a long password")
	return b
}

// TestExamples runs telemetry, lake, alarms, site7 and trend of deploy/connect in one instance, against a
// cluster with TLS and the ACL of the manual. TestDevicePayloads runs the examples that decode payloads.
func TestExamples(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSetup(t)
	cluster := secureNode(t, s)
	db, trends, site := startPostgres(t), startInflux(t), startMosquitto(t, "")
	lake := startKafka(t, kfake.AllowAutoTopicCreation(), kfake.DefaultNumPartitions(1)).Addr()
	var alarms list[string]
	ops := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); r.Method == "POST" && uuid.Validate(r.Header.Get("ce-id")) == nil {
			alarms.add(r.URL.Path, r.Header.Get("Authorization"), r.Header.Get("ce-type"), string(body))
		}
	}))
	t.Cleanup(ops.Close)
	s.file("trusted/ops.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE",
		Bytes: ops.Certificate().Raw})))
	s.file("ops", "token\n")
	s.file("pg", postgresURL(db.addr)+"\n")
	for name, pairs := range map[string][]string{
		"telemetry": {"/run/secrets", s.dir},
		"lake":      {"k1:9092", lake, "k2:9092", lake},
		"alarms":    {"https://ops.example.net", ops.URL, "/run/secrets", s.dir},
		"site7":     {"127.0.0.1:1883", site, "127.0.0.1:1883", site},
		"trend":     {"influx:8086", trends.addr},
	} {
		s.connector(name, "%s", example(t, name, pairs...))
	}
	contains(t, s.command(3, "check", "--online"), `relation "telemetry" does not exist`, "trend: ok")
	db.sql(regexp.MustCompile(`create table[^;]*`).FindString(example(t, "telemetry", "#", "")))
	s.command(0, "check", "--online")
	in := s.start("a")

	up, down := watch(t, cluster, "site7/sensors/#"), watch(t, at(site), "commands/#")
	for _, m := range [][2]string{
		{"plant/7/telemetry", `{"temp":21.5}`}, {"plant/8/telemetry", `{"rpm":900}`},
		{"plant/7/alarm", `{"level":1}`}, {"plant/7/alarm", `{"level":3}`}, {"site7/commands/fan", "on"},
	} {
		login := mqttc.Options{URL: cluster.URLs[0], Username: cluster.Username, Password: cluster.Password}
		send(t, login, &mqtt.Publish{Topic: []byte(m[0]), Payload: []byte(m[1]), QoS: 1})
	}
	publish(t, site, "sensors/door", "open")

	eventually(t, `[7 sensor 21.5 {"temp": 21.5} t]`, func() any {
		return db.sql(`select concat_ws(' ', site, device, temp, body, now() - at < '1 hour') from telemetry`)
	})
	eventually(t, `[/alarms Bearer token net.example.alarm {"level":3}]`, func() any { return alarms.all() })
	eventually(t, "[site7/sensors/door=open]", up)
	eventually(t, "[commands/fan=on]", down)
	in.expect("trend", "running", 1, 1)
	points, err := trends.query(t.Context(), "select site, device, temp from telemetry")
	must(t, err)
	contains(t, fmt.Sprint(points), ":00Z 7 sensor 21.5]]")
	in.expect("lake", "running", 6, 0)
	var records []string
	consumer := kafkaClient(t, lake, kgo.ConsumeTopics("mqtt.site7"))
	eventually(t, "[site7/commands/fan on site7/sensors/door open]", func() any {
		poll(t.Context(), consumer, func(r *kgo.Record) {
			records = append(records, string(r.Key), string(r.Value))
		})
		return records
	})
	if strings.Contains(in.log.String(), "connector.no_") {
		t.Error("the access rules of the manual are not enough")
	}
	monitoringHasMetrics(t, in)
}

// monitoringHasMetrics looks for each metric that the alert rules and the dashboard name.
func monitoringHasMetrics(t *testing.T, in *instance) {
	offered := strings.Join(slices.Collect(maps.Keys(in.metrics())), "{") + "{"
	for _, file := range []string{"prometheus/connect-alerts.yaml", "grafana/flotilla.json"} {
		text, err := os.ReadFile("../../deploy/" + file)
		must(t, err)
		names := regexp.MustCompile(`flotilla_connector_\w+`).FindAllString(string(text), -1)
		if len(names) == 0 {
			t.Errorf("%s names no metric of connectors", file)
		}
		for _, name := range names {
			contains(t, offered, name+"{")
		}
	}
}

func TestAlertRules(t *testing.T) {
	t.Parallel()
	cmd := exec.Command(tool(t, "promtool", "prometheus"), "test", "rules", "connect-alerts_test.yaml")
	cmd.Dir = "../../deploy/prometheus"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestFlotillaStartsIt: arguments, output and exit code pass through flotilla connect.
func TestFlotillaStartsIt(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	addr, _ := freeAddr(t)
	s := newSetup(t, addr)
	s.connector("void", "{from: a, to: none}")
	content, err := os.ReadFile(harness.Binary(t)) // a copy has no flotilla-connect beside it
	must(t, err)
	s.bin = s.dir + "/flotilla"
	syscall.ForkLock.RLock() // a child of another test would hold the file open for writing
	err = os.WriteFile(s.bin, content, 0o755)
	syscall.ForkLock.RUnlock()
	must(t, err)
	contains(t, s.command(0, "connect", "check", "-c", s.dir+"/connect.yaml"), "void: ok")
	contains(t, s.command(6, "connect", "status", "--admin-addr", addr), "is an instance running?")
	s.env = []string{"PATH=" + s.dir}
	contains(t, s.command(4, "connect", "check"), "go install")
	contains(t, s.command(0, "connect", "--help"), "go install")
}
