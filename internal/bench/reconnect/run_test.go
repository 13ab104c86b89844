package reconnect

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeBroker retains statuses and forwards telemetry to one worker. It discards configuration and commands.
type fakeBroker struct {
	defect   string
	retained sync.Map
	worker   net.Conn
	joined   chan struct{} // closed once worker is set
}

func startFakeBroker(t *testing.T, defect string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b := &fakeBroker{defect: defect, joined: make(chan struct{})}
	var running sync.WaitGroup
	running.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			running.Go(func() { b.serve(conn) })
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		running.Wait()
	})
	return l.Addr().String()
}

func send(conn net.Conn, p mqtt.Packet) { _ = mqtt.WritePacket(conn, mqtt.V311, p) }

func (b *fakeBroker) serve(conn net.Conn) {
	defer conn.Close()
	r := mqtt.NewReader(conn, mqtt.Limits{})
	for packet, err := r.Next(); err == nil && b.defect != "closes"; packet, err = r.Next() {
		switch p := packet.(type) {
		case *mqtt.Connect:
			send(conn, &mqtt.Connack{})
		case *mqtt.Unsubscribe:
			send(conn, &mqtt.Unsuback{PacketID: p.PacketID})
		case *mqtt.Subscribe:
			b.subscribe(conn, p)
		case *mqtt.Publish:
			b.publish(conn, p)
		}
	}
}

func (b *fakeBroker) subscribe(conn net.Conn, p *mqtt.Subscribe) {
	send(conn, &mqtt.Suback{PacketID: p.PacketID, Codes: make([]mqtt.ReasonCode, len(p.Filters))})
	for _, f := range p.Filters {
		if strings.HasPrefix(f.Filter, "$share/") {
			b.worker = conn
			close(b.joined)
		}
		for topic, status := range b.retained.Range {
			if f.Filter == topic || f.Filter == "status/+" {
				send(conn, &mqtt.Publish{Topic: []byte(topic.(string)), Payload: []byte(status.(string)), Retain: true})
			}
		}
	}
}

func (b *fakeBroker) publish(conn net.Conn, p *mqtt.Publish) {
	switch topic := string(p.Topic); {
	case topic == "status/d-1" && b.defect == "late will":
		b.retained.Store(topic, "offline")
	case strings.HasPrefix(topic, "status/"):
		b.retained.Store(topic, string(p.Payload))
	case topic == "telemetry/d-1" && b.defect == "no PUBACK":
		return
	case topic == "telemetry/d-1" && b.defect == "loses":
	case strings.HasPrefix(topic, "telemetry/"):
		<-b.joined
		for range 2 { // Duplicates must not hide a loss.
			send(b.worker, &mqtt.Publish{Topic: p.Topic, Payload: p.Payload})
		}
	}
	send(conn, &mqtt.Puback{PacketID: p.PacketID})
}

func TestRunReportsBrokerDefects(t *testing.T) {
	for defect, want := range map[string]string{
		"none":             "",
		"loses":            "reached no worker",
		"late will":        "1 retained statuses are not online, such as [status/d-1]",
		"no PUBACK":        "2 messages on open connections got no PUBACK", // one full window
		"no configuration": "only 0 of 4",
		"no commands":      "only 0 of 4",
	} {
		t.Run(defect, func(t *testing.T) {
			t.Parallel()
			cfg := Config{
				URLs: []string{startFakeBroker(t, defect)}, Version: mqtt.V311, Prefix: "d", Devices: 4, Workers: 1,
				Size: headerSize, Window: 2, Interval: 10 * time.Millisecond, Hold: time.Second,
				GiveUp: time.Minute, Timeout: time.Minute, Drain: time.Second,
			}
			switch defect {
			case "none": // Half of the devices must retry on the other address.
				cfg.URLs, cfg.Drain = append(cfg.URLs, startFakeBroker(t, "closes")), time.Minute
			case "no configuration":
				cfg.RetainedConfig, cfg.Timeout = true, time.Second/2
			case "no commands":
				cfg.Commands, cfg.Timeout = 1, time.Second/2
			}
			rep, err := Run(t.Context(), cfg, Env{Progress: io.Discard})
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(rep.Problems(), "; "); !strings.Contains(got, want) || (want == "" && got != "") {
				t.Errorf("problems: %q, want %q", got, want)
			}
			if defect == "none" && (rep.Attempts != 6 || rep.Acked == 0 || rep.Delivered != int64(rep.Acked)) {
				t.Errorf("report: %+v", rep)
			}
		})
	}
}

func TestEachDeviceHasOneWorkerWithoutAShare(t *testing.T) {
	w := &workers{scenario: &scenario{Config: Config{NoShare: true, Workers: 3}}}
	if topic, filter := w.telemetryPrefix(7), w.filter(1); topic != "telemetry/1/" || filter != "telemetry/1/#" {
		t.Errorf("device 7 publishes under %q, and worker 1 subscribes to %q", topic, filter)
	}
}
